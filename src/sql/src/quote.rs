//! Quotes names and values, for statements that accept no placeholders.

/// A quoted name.
pub fn identifier(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

/// A quoted name in a schema.
pub fn qualified(schema: &str, name: &str) -> String {
    format!("{}.{}", identifier(schema), identifier(name))
}

/// A string literal with its quotes doubled, for a session without `NO_BACKSLASH_ESCAPES`.
pub fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\\', "\\\\").replace('\'', "''"))
}

/// A string literal with a backslash before its quotes, for a session without `NO_BACKSLASH_ESCAPES`.
pub fn backslash_literal(text: &str) -> String {
    format!("'{}'", text.replace('\\', "\\\\").replace('\'', "\\'"))
}

/// A string expression that is correct whether or not `sql_mode` has `NO_BACKSLASH_ESCAPES`.
pub fn literal_in_any_mode(text: &str) -> String {
    if text.contains('\\') {
        format!("CONVERT({} USING utf8mb4)", hex_lower(text.as_bytes()))
    } else {
        literal(text)
    }
}

/// A hexadecimal literal in lower case. No `sql_mode` or character set changes its bytes.
pub fn hex_lower(bytes: &[u8]) -> String {
    let digits: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
    format!("X'{digits}'")
}

/// Like [`hex_lower`], in upper case.
pub fn hex_upper(bytes: &[u8]) -> String {
    hex_lower(bytes).to_ascii_uppercase()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_backtick_cannot_end_a_name() {
        assert_eq!(qualified("a`b", r"c\"), r"`a``b`.`c\`");
    }

    #[test]
    fn quotes_and_backslashes_cannot_end_a_literal() {
        assert_eq!(literal(r"a'b\c"), r"'a''b\\c'");
        assert_eq!(backslash_literal(r"a'b\c"), r"'a\'b\\c'");
        assert_eq!(literal_in_any_mode("a'b"), "'a''b'");
        assert_eq!(literal_in_any_mode(r"'\"), "CONVERT(X'275c' USING utf8mb4)");
    }

    #[test]
    fn every_byte_has_two_digits() {
        assert_eq!(hex_lower(&[0x0a, 0xff]), "X'0aff'");
        assert_eq!(hex_upper(&[0x0a, 0xff]), "X'0AFF'");
        assert_eq!(hex_lower(&[]), "X''");
    }
}
