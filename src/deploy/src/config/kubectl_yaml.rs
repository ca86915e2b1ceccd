//! Reads and writes manifests with the meaning that they have for kubectl.
//!
//! kubectl follows YAML 1.1 as Go implements it: `0400` is octal, `on` is true, the last of two equal keys wins, and a merge key
//! overwrites the keys before it.

use anyhow::Context as _;
use quorate_output::escape_json;
use serde_json::{Map, Number, Value};

use super::yaml::{Content, Node, Scalar, SyntaxError, documents};

/// Parses YAML documents, or a stream of JSON objects.
pub(crate) fn parse(text: &str) -> Result<Vec<Value>, SyntaxError> {
    if text.trim_start().starts_with('{')
        && let Ok(objects) = serde_json::Deserializer::from_str(text).into_iter().collect()
    {
        return Ok(objects);
    }
    // kubectl terminates the last line, which matters to a block scalar.
    let newline = if text.ends_with('\n') { "" } else { "\n" };
    let documents = documents(&format!("{text}{newline}"))?;
    documents
        .iter()
        .map(value)
        .filter(|value| !matches!(value, Ok(Value::Null)))
        .collect()
}

/// Writes objects as YAML documents. An object whose YAML kubectl would misread is written in JSON syntax instead.
pub(crate) fn render(objects: &[Value]) -> anyhow::Result<String> {
    let mut text = String::new();
    for object in objects {
        let yaml = serde_saphyr::to_string(object).context("writing YAML")?;
        // Unlike the parser here, kubectl breaks lines at U+2028 and refuses a block scalar that begins with a tab.
        let is_portable = escape_json(&yaml) == yaml && !yaml.contains(" \t");
        let is_exact = is_portable && parse(&yaml).is_ok_and(|read| read == std::slice::from_ref(object));
        // A file that began with a brace would be read as JSON throughout.
        if !text.is_empty() || !is_exact {
            text.push_str("---\n");
        }
        text.push_str(&if is_exact {
            yaml
        } else {
            escape_json(&format!("{object:#}\n"))
        });
    }
    Ok(text)
}

fn value(node: &Node) -> Result<Value, SyntaxError> {
    match &node.content {
        Content::Scalar(scalar) => resolve(scalar).ok_or_else(|| {
            SyntaxError::new(
                node.start,
                "this value has no equivalent in JSON. Put it in quotes, without a tag",
            )
        }),
        Content::Sequence(items) => items.iter().map(value).collect(),
        Content::Mapping(entries) => mapping(entries).map(Value::Object),
    }
}

fn mapping(entries: &[(Node, Node)]) -> Result<Map<String, Value>, SyntaxError> {
    let mut map = Map::new();
    for (key, entry) in entries {
        if key
            .scalar()
            .is_some_and(|key| key.text == "<<" && key.tag.as_ref().map_or(key.plain, |tag| tag == "merge"))
        {
            let sources = match &entry.content {
                Content::Sequence(sources) => sources,
                _ => std::slice::from_ref(entry),
            };
            for source in sources.iter().rev() {
                let Content::Mapping(entries) = &source.content else {
                    return Err(SyntaxError::new(
                        source.start,
                        "`<<` takes a mapping or a list of mappings",
                    ));
                };
                map.extend(mapping(entries)?);
            }
            continue;
        }
        let name = match value(key)? {
            Value::String(name) => name,
            name @ (Value::Bool(_) | Value::Number(_)) => name.to_string(),
            _ => {
                return Err(SyntaxError::new(
                    key.start,
                    "a key must be text. Quote it; if this is a template, render it first",
                ));
            }
        };
        map.insert(name, value(entry)?);
    }
    Ok(map)
}

fn resolve(scalar: &Scalar) -> Option<Value> {
    let text = scalar.text.as_str();
    match scalar.tag.as_deref() {
        None if scalar.plain => resolve_plain(text),
        Some("int" | "float") => resolve_plain(text).filter(Value::is_number),
        Some("bool") => resolve_plain(text).filter(Value::is_boolean),
        Some("null") => resolve_plain(text).filter(Value::is_null),
        Some("binary") => serde_saphyr::from_str(&format!("!!binary {}", Value::from(text)))
            .ok()
            .map(Value::String),
        _ => Some(text.into()),
    }
}

fn resolve_plain(text: &str) -> Option<Value> {
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
    Some(match text {
        "" | "~" | "null" | "Null" | "NULL" => Value::Null,
        "y" | "Y" | "yes" | "Yes" | "YES" | "on" | "On" | "ON" | "true" | "True" | "TRUE" => true.into(),
        "n" | "N" | "no" | "No" | "NO" | "off" | "Off" | "OFF" | "false" | "False" | "FALSE" => false.into(),
        ".nan" | ".NaN" | ".NAN" => return None,
        _ if matches!(unsigned, ".inf" | ".Inf" | ".INF") => return None,
        _ => number(text).map_or_else(|| text.into(), Value::Number),
    })
}

fn number(text: &str) -> Option<Number> {
    let is_digit = |c: char| c.is_ascii_digit();
    let between_digits =
        |(at, _): (usize, &str)| text[..at].ends_with(is_digit) && text[at + 1..].starts_with(is_digit);
    match text.chars().next()? {
        '0'..='9' | '+' | '-' => {}
        '.' if text.match_indices('_').all(between_digits) => {}
        _ => return None,
    }
    let text = text.replace('_', "").to_ascii_lowercase();
    integer(&text).or_else(|| {
        let float: f64 = text.parse().ok()?;
        // `1e3` and `2.0` are valid for integer fields.
        integer(&float.to_string()).or_else(|| Number::from_f64(float))
    })
}

fn integer(text: &str) -> Option<Number> {
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
    let (radix, digits) = match unsigned.split_at_checked(2) {
        Some(("0x", digits)) => (16, digits),
        Some(("0o", digits)) => (8, digits),
        Some(("0b", digits)) => (2, digits),
        _ if unsigned.starts_with('0') => (8, unsigned),
        _ => (10, unsigned),
    };
    if digits.starts_with(['+', '-']) {
        return None;
    }
    let magnitude = i128::from_str_radix(digits, radix).ok()?;
    Number::from_i128(if text.starts_with('-') { -magnitude } else { magnitude })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// The expected values are the output of `kubectl label --local -o json`, version 1.32.
    #[test]
    fn values_are_parsed_as_kubectl_parses_them() {
        for (yaml, expected) in [
            (
                "[0400, 0o400, -0x1F, +12, 0b101, 1_000, 1_, 08, 1e3, 1.]",
                json!([256, 256, -31, 12, 5, 1000, 1, 8, 1000, 1]),
            ),
            ("[019.5, .5_0, 1.10]", json!([19.5, 0.5, 1.1])),
            (
                "[_1, ._5, 0x-1, 1e999, inf, 2001-01-01]",
                json!(["_1", "._5", "0x-1", "1e999", "inf", "2001-01-01"]),
            ),
            (
                "[y, OFF, yEs, tRue, Null, nULL]",
                json!([true, false, "yEs", "tRue", null, "nULL"]),
            ),
            (
                "['0400', '1_', 'y', \"a\\Lb\\N\"]",
                json!(["0400", "1_", "y", "a\u{2028}b\u{85}"]),
            ),
            (
                "[!!str 12, !!int '12', !!binary aGk=, !foo 12]",
                json!(["12", 12, "hi", "12"]),
            ),
            (
                "{on: 1, 010: 2, a: 1, a: 2, b: }",
                json!({"true": 1, "8": 2, "a": 2, "b": null}),
            ),
            ("{a: 1, <<: {a: 2, b: 2}, b: 3}", json!({"a": 2, "b": 3})),
            (
                "[&x {a: 1}, {<<: [*x, {a: 2}]}, {'<<': *x}]",
                json!([{"a": 1}, {"a": 1}, {"<<": {"a": 1}}]),
            ),
            ("|\n  text", json!("text\n")),
        ] {
            let expected = [json!({"value": expected})];
            assert_eq!(parse(&format!("value: {yaml}")).unwrap(), expected, "{yaml}");
            assert_eq!(parse(&render(&expected).unwrap()).unwrap(), expected, "{yaml}");
        }
    }

    #[test]
    fn a_leading_tab_is_not_written_into_a_block_scalar() {
        let text = render(&[json!({"script": "\ta\nb\n"})]).unwrap();
        assert!(text.contains(r#""\ta\nb\n""#), "{text}");
    }

    #[test]
    fn alias_expansion_is_bounded() {
        let levels = (1..40).map(|level| format!("- &a{level} [*a{0}, *a{0}]\n", level - 1));
        let text = format!("- &a0 {}\n{}", "x".repeat(10_000), levels.collect::<String>());
        assert!(parse(&text).unwrap_err().to_string().contains("aliases expand"));
        assert!(parse("&a [*a]").is_err());
    }
}
