//! Names and values in statements and messages.

/// A quoted name.
#[must_use]
pub fn identifier(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

/// A quoted name in a schema.
#[must_use]
pub fn qualified(schema: &str, name: &str) -> String {
    format!("{}.{}", identifier(schema), identifier(name))
}

/// A string literal for a [`Session`](crate::Session).
#[must_use]
pub fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\\', "\\\\").replace('\'', "''"))
}

/// A hexadecimal literal, which no character set converts.
#[must_use]
pub fn hex(bytes: &[u8]) -> String {
    format!(
        "X'{}'",
        String::from_iter(bytes.iter().map(|byte| format!("{byte:02X}")))
    )
}

/// Joins items with commas.
pub fn list(items: impl IntoIterator<Item = String>) -> String {
    Vec::from_iter(items).join(", ")
}

/// The first items of a list, for a message.
#[must_use]
pub fn sample(items: &[String]) -> String {
    match items.split_at_checked(10) {
        Some((first, rest @ [_, ..])) => format!("{} and {} more", first.join(", "), rest.len()),
        _ => items.join(", "),
    }
}
