//! Quotes and masks SQL text, for statements that accept no placeholders and for logs.

// Agent sessions never run with `NO_BACKSLASH_ESCAPES`.
pub(crate) use quorate_sql::quote::backslash_literal as literal;

/// Shortens a statement for logs and reports: to at most `max` characters, and to nothing after `IDENTIFIED` or
/// `PASSWORD`.
pub(crate) fn masked(statement: &str, max: usize) -> String {
    let lower = statement.to_ascii_lowercase();
    let secret = ["identified", "password"]
        .iter()
        .filter_map(|word| Some(lower.find(word)? + word.len()))
        .min();
    let limit = statement.char_indices().nth(max).map(|(at, _)| at);
    match secret.into_iter().chain(limit).min() {
        Some(end) => format!("{}…", statement.get(..end).unwrap_or_default()),
        None => statement.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::{literal, masked};

    #[test]
    fn a_password_is_never_shown() {
        assert_eq!(
            masked("CREATE USER 'u' identified BY 'geheim'", 200),
            "CREATE USER 'u' identified…"
        );
        assert_eq!(masked("SET PASSWORD = PASSWORD('geheim')", 200), "SET PASSWORD…");
        assert_eq!(masked("INSERT INTO größe VALUES ('a')", 15), "INSERT INTO grö…");
    }

    #[test]
    fn quotes_and_backslashes_cannot_end_the_literal() {
        assert_eq!(literal(r"a'b\c"), r"'a\'b\\c'");
    }
}
