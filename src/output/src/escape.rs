//! Escapes control characters, so that text from users and servers cannot start a line or drive the terminal.

use std::fmt::Write as _;

/// C0 and C1 controls, line and paragraph separators, and the controls that reorder bidirectional text.
fn is_control(c: char) -> bool {
    c.is_control() || matches!(c, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Returns `text` as one line, with `\n`, `\u{1b}` and so on in place of control characters.
pub fn escape(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        if is_control(c) {
            escaped.extend(c.escape_default());
        } else {
            escaped.push(c);
        }
    }
    escaped
}

/// Escapes the characters that JSON allows in strings but terminals or YAML parsers do not. The value is unchanged.
pub fn escape_json(json: &str) -> String {
    let mut escaped = String::with_capacity(json.len());
    for c in json.chars() {
        if (c > ' ' && is_control(c)) || matches!(c, '\u{feff}' | '\u{fffe}' | '\u{ffff}') {
            let _infallible = write!(escaped, "\\u{:04x}", u32::from(c));
        } else {
            escaped.push(c);
        }
    }
    escaped
}
