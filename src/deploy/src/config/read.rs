//! Reads a YAML file into a typed configuration. Unknown keys are refused by the types (`deny_unknown_fields`).

use std::fs;
use std::path::Path;

use quorate_output::Problem;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::explain::{explain, visible};
use super::yaml::{Field, Node, documents};
use super::{decode, spelling};

/// Largest file that is read: a configuration is a few kilobytes.
pub(super) const FILE_MAX_BYTES: u64 = 1 << 20;

/// A configuration and the syntax that it was read from.
#[derive(Debug)]
pub(crate) struct Parsed<T> {
    pub(crate) value: T,
    documents: Vec<Node>,
}

impl<T> Parsed<T> {
    fn fields(&self) -> impl Iterator<Item = Field<'_>> {
        self.documents.iter().flat_map(Node::fields)
    }

    /// Prefixes a message that begins with a field with the line of that field.
    pub(super) fn locate(&self, message: &str) -> String {
        let path = message.split([':', ' ']).next().unwrap_or_default();
        match self.fields().find(|field| field.path == path) {
            Some(field) => format!("{}: {message}", field.line),
            None => format!(" {message}"),
        }
    }

    /// The keys that were written without a value and had no effect. An explicit `null` is not among them.
    pub(crate) fn ignored_keys(&self) -> Vec<String>
    where
        T: Serialize,
    {
        let loaded = serde_json::to_value(&self.value).unwrap_or_default();
        let is_unset = |field: &Field<'_>| loaded.pointer(&field.pointer).is_none_or(serde_json::Value::is_null);
        let ignored = self
            .fields()
            .filter(|field| field.value.is_omitted() && is_unset(field));
        ignored.map(|field| field.path).collect()
    }

    /// A message for each unquoted value that begins or ends with a typographic quote or an invisible character.
    pub(crate) fn pasted_values(&self) -> Vec<String> {
        let is_odd =
            |c| matches!(c, '\u{a0}' | '\u{200b}'..='\u{200f}' | '\u{2018}'..='\u{201f}' | '\u{3000}' | '\u{feff}');
        let message = |field: Field<'_>| {
            let text = &field.value.scalar().filter(|scalar| scalar.plain)?.text;
            (text.starts_with(is_odd) || text.ends_with(is_odd)).then(|| {
                format!(
                    "{}: `{}` includes a typographic quote or an invisible character. Retype it",
                    field.path,
                    visible(text)
                )
            })
        };
        self.fields().filter_map(message).collect()
    }
}

/// The text of `path`.
pub(super) fn load(path: &Path) -> Result<String, Problem> {
    let shown = path.display();
    let size = fs::metadata(path)
        .map_err(|error| {
            Problem::usage(
                format!("cannot read the configuration `{shown}`"),
                "check the path given to --config and its permissions",
            )
            .because(error)
        })?
        .len();
    if size > FILE_MAX_BYTES {
        return Err(Problem::usage(
            format!("`{shown}` has {size} bytes; a configuration may have {FILE_MAX_BYTES}"),
            "check the path given to --config",
        ));
    }
    fs::read(path).and_then(|bytes| decode(&bytes)).map_err(|error| {
        Problem::usage(
            format!("cannot read the configuration `{shown}`"),
            "it must be a UTF-8 text file that this user may read",
        )
        .because(error)
    })
}

/// Builds the usage error for a mistake in the file `path`.
pub(super) fn parse_failed(path: &Path, mistake: &str) -> Problem {
    Problem::usage(
        format!("{}:{mistake}", path.display()),
        "correct that and try again with --check-config; the schemas are docs/reference/config-*.schema.json",
    )
}

/// Reads a site's settings file: `quorate.yaml` or `hosts.yaml`.
pub(crate) fn read_values<T: DeserializeOwned>(path: &Path) -> Result<Parsed<T>, Problem> {
    let remedy = "correct that; docs/kubernetes.md has all fields";
    parse(&load(path)?).map_err(|mistake| Problem::usage(format!("{}:{mistake}", path.display()), remedy))
}

/// Parses a configuration. The error has the form `LINE:COLUMN: field: cause`.
///
/// A value is converted to its canonical spelling only after its type has rejected it, so a valid file never changes
/// its meaning.
pub(super) fn parse<T: DeserializeOwned>(text: &str) -> Result<Parsed<T>, String> {
    let mut text = text.to_owned();
    // Each round respells one value, and a canonical value has no other spelling.
    loop {
        let documents = documents(&text).map_err(|error| error.to_string());
        let mut path = String::new();
        let result = serde_saphyr::with_deserializer_from_str(&text, |deserializer| {
            serde_path_to_error::deserialize(deserializer).map_err(|error| {
                path = error.path().to_string();
                error.into_inner()
            })
        });
        let error = match result {
            Ok(value) => {
                return Ok(Parsed {
                    value,
                    documents: documents.unwrap_or_default(),
                });
            }
            Err(error) => error,
        };
        let documents = documents?;
        if documents.is_empty() {
            return Err("1: the file has no settings. See docs/install.md for examples".to_owned());
        }
        let field = documents.iter().flat_map(Node::fields).find(|field| field.path == path);
        let value = field.map(|field| field.value);
        let scalar = value.and_then(Node::scalar);
        match scalar.and_then(|scalar| scalar.range.clone().zip(spelling::canonical(&path, &scalar.text))) {
            // Padded, to keep the columns of later errors.
            Some((range, canonical)) => text.replace_range(range.clone(), &format!("{canonical:0$}", range.len())),
            None => return Err(explain(&error, &path, value)),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use serde::Deserialize;

    use super::*;

    #[derive(Debug, Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Outer {
        #[expect(dead_code, reason = "only its presence is tested")]
        name: String,
        #[expect(dead_code, reason = "only its type is tested")]
        nodes: BTreeMap<String, Inner>,
    }

    #[derive(Debug, Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Inner {
        #[expect(dead_code, reason = "only its type is tested")]
        port: u16,
    }

    fn mistake(text: &str) -> String {
        parse::<Outer>(text).unwrap_err()
    }

    #[test]
    fn an_unknown_key_is_named_with_its_line() {
        let text = mistake("name: a\nnodes:\n  m1:\n    prot: 1\n");
        assert!(text.starts_with("4:5: "), "{text}");
        assert!(text.contains("nodes.m1") && text.contains("prot"), "{text}");
    }

    #[test]
    fn a_wrong_type_is_named_with_its_line() {
        let text = mistake("name: a\nnodes:\n  m1:\n    port: many\n");
        assert!(text.starts_with("4:11: "), "{text}");
        assert!(text.contains("nodes.m1.port"), "{text}");
    }

    #[test]
    fn a_missing_key_is_named() {
        let text = mistake("nodes: {}\n");
        assert!(text.contains("name"), "{text}");
    }

    #[test]
    fn a_message_gets_the_line_of_its_field() {
        let parsed = parse::<serde_json::Value>("a:\n  - b: 1\n  - {b: 2}\nb: 3\n").unwrap();
        assert_eq!(parsed.locate("a[1].b: wrong"), "3: a[1].b: wrong");
        assert_eq!(parsed.locate("b is wrong"), "4: b is wrong");
        assert_eq!(parsed.locate("nothing known"), " nothing known");
    }

    #[test]
    fn a_value_that_aliases_share_is_not_converted_to_one_fields_unit() {
        let numbers = parse::<BTreeMap<String, u32>>;
        let separate = numbers("{é: 1, a_ms: '5s', b_s: 5s}").unwrap().value;
        assert_eq!((separate["a_ms"], separate["b_s"]), (5000, 5));
        assert!(numbers("{a_ms: &t 5s, b_s: *t}").is_err());
    }

    #[test]
    fn broken_yaml_is_located() {
        let text = mistake("name: a\nnodes: [\n");
        assert!(text.starts_with(|c: char| c.is_ascii_digit()), "{text}");
    }
}
