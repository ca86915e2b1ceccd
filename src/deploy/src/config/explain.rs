//! Turns a deserialization error into a message with the position, field, cause and fix.

use serde_saphyr::Error;

use super::spelling::Unit;
use super::yaml::{Content, Node};

/// Longest part of a value that a message quotes.
const QUOTED_CHARS_MAX: usize = 60;

/// Formats the error as `LINE:COLUMN: field: cause and fix`. `value` is the file's node at `path`.
pub(super) fn explain(error: &Error, path: &str, value: Option<&Node>) -> String {
    let position = error.location().map(|at| format!("{}:{}:", at.line(), at.column()));
    let field = match path {
        "" | "." | "?" => "at the top level".to_owned(),
        path => format!("field `{}`", visible(path)),
    };
    format!(
        "{} {field}: {}",
        position.unwrap_or_default(),
        cause(error, path, value)
    )
}

fn cause(error: &Error, path: &str, value: Option<&Node>) -> String {
    let expected = match error.without_snippet() {
        Error::AliasError { error, .. } => return cause(error, path, value),
        Error::SerdeUnknownField { field, expected, .. } => {
            return format!(
                "unknown field `{}`. Check its spelling and indentation; the fields here are {}",
                visible(field),
                expected.join(", ")
            );
        }
        Error::SerdeMissingField { field, .. } => {
            return format!("missing field `{field}`. Add it, or check its indentation");
        }
        Error::DuplicateMappingKey { key, .. } => {
            return format!(
                "`{}` is set twice. Keep one",
                visible(key.as_deref().unwrap_or("a key"))
            );
        }
        Error::MultipleDocuments { .. } => {
            return "a second YAML document begins here. Remove the `---` before it".to_owned();
        }
        Error::SerdeUnknownVariant { expected, .. } => format!("one of {}", expected.join(", ")),
        Error::InvalidScalar { ty, .. } => scalar_type(ty, path),
        Error::NullIntoString { .. } => "text".to_owned(),
        Error::Unexpected { expected, .. } => match *expected {
            "mapping start" => "a section of `key: value` lines",
            "sequence start" => "a list, such as `[a, b]`",
            _ => "a single value",
        }
        .to_owned(),
        Error::Message { msg, .. } if is_address_error(msg) => {
            "an IP address and a port, such as `127.0.0.1:3306`, or `0.0.0.0:3306` for all interfaces".to_owned()
        }
        other => return other.to_string().lines().next().unwrap_or_default().to_owned(),
    };
    let found = match value.map(|node| &node.content) {
        None => return format!("expected {expected}"),
        Some(Content::Scalar(scalar)) if scalar.text.is_empty() => "no value".to_owned(),
        Some(Content::Scalar(scalar)) => format!("`{}`", visible(&scalar.text)),
        Some(Content::Sequence(_)) => "a list".to_owned(),
        Some(Content::Mapping(_)) => "a section".to_owned(),
    };
    format!("found {found}, expected {expected}")
}

/// Serde passes on only the text of the standard library's error.
fn is_address_error(message: &str) -> bool {
    "".parse::<std::net::SocketAddr>()
        .is_err_and(|error| error.to_string() == message)
}

fn scalar_type(rust_type: &str, path: &str) -> String {
    let max = match rust_type {
        "bool" | "boolean" => return "`true` or `false`".to_owned(),
        "u8" => u64::from(u8::MAX),
        "u16" => u64::from(u16::MAX),
        "u32" => u64::from(u32::MAX),
        "u64" | "usize" => u64::MAX,
        _ => return "a number".to_owned(),
    };
    let number = Unit::of(path).map_or_else(|| "a whole number".to_owned(), Unit::expected);
    let range = if max == u64::MAX {
        "0 or more".to_owned()
    } else {
        format!("0 to {max}")
    };
    format!("{number} ({range}, without separators or leading zeros)")
}

/// Shows the invisible and look-alike characters that come with pasted text.
pub(super) fn visible(text: &str) -> String {
    let show = |c: char| {
        if c.is_ascii() || c.is_alphanumeric() {
            c.to_string()
        } else {
            c.escape_unicode().to_string()
        }
    };
    text.chars().take(QUOTED_CHARS_MAX).map(show).collect()
}
