//! Lists in statements and messages.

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
