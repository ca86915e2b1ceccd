//! Splits a `config.pbtxt` into its top-level fields. The schema depends on Triton's release, so Triton checks the values.

use std::ops::Range;

/// A top-level field.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Field<'a> {
    /// The field's name.
    pub name: &'a str,
    /// Its value as written, with quotes or brackets.
    pub value: &'a str,
    /// Its bytes in the text, including a trailing `,` or `;`.
    pub span: Range<usize>,
}

struct Scanner<'a> {
    text: &'a str,
    at: usize,
}

/// The top-level fields, in order.
///
/// # Errors
/// With the line, if the text is not in protobuf's text format.
pub fn fields(text: &str) -> Result<Vec<Field<'_>>, String> {
    if text.starts_with('\u{feff}') {
        return Err("line 1: Triton does not accept a byte order mark; save the file as UTF-8 without BOM".to_owned());
    }
    let mut scanner = Scanner { text, at: 0 };
    let mut fields = Vec::new();
    while scanner.peek().is_some() {
        fields.push(scanner.field().map_err(|problem| {
            let line = text.bytes().take(scanner.at).filter(|byte| *byte == b'\n').count() + 1;
            format!("line {line}: {problem}")
        })?);
    }
    Ok(fields)
}

/// The values of a nested field, without quotes or brackets. Malformed messages have none.
#[must_use]
pub fn values<'a>(text: &'a str, path: &[&str]) -> Vec<&'a str> {
    let Some((name, rest)) = path.split_first() else {
        return vec![text];
    };
    let mut found = Vec::new();
    for field in fields(text).unwrap_or_default() {
        if field.name == *name {
            found.extend(contents(field.value).into_iter().flat_map(|inner| values(inner, rest)));
        }
    }
    found
}

/// The model of each step of an ensemble, with its version unless the step takes the latest.
pub(crate) fn steps(config: &str) -> impl Iterator<Item = (&str, Option<u64>)> {
    values(config, &["ensemble_scheduling", "step"])
        .into_iter()
        .filter_map(|step| {
            let version = values(step, &["model_version"]).pop().and_then(|it| it.parse().ok());
            Some((values(step, &["model_name"]).pop()?, version))
        })
}

/// The inside of a scalar, of a message, or of each message in a list.
fn contents(text: &str) -> Vec<&str> {
    if !text.starts_with(['[', '{', '<']) {
        return vec![text.trim_matches(['"', '\''])];
    }
    let (mut scanner, mut found) = (Scanner { text, at: 0 }, Vec::new());
    scanner.accept(b"[");
    while matches!(scanner.peek(), Some(b'{' | b'<')) {
        let start = scanner.at;
        let Ok(end) = scanner.group() else { break };
        found.push(&text[start + 1..end - 1]);
        scanner.accept(b",");
    }
    found
}

impl<'a> Scanner<'a> {
    fn current(&self) -> Option<u8> {
        self.text.as_bytes().get(self.at).copied()
    }

    fn skip_while(&mut self, matches: impl Fn(u8) -> bool) -> bool {
        let start = self.at;
        while self.current().is_some_and(&matches) {
            self.at += 1;
        }
        self.at > start
    }

    /// Skips spaces and comments.
    fn peek(&mut self) -> Option<u8> {
        loop {
            self.skip_while(|byte| byte.is_ascii_whitespace());
            if self.current() != Some(b'#') {
                return self.current();
            }
            self.skip_while(|byte| byte != b'\n');
        }
    }

    fn accept(&mut self, expected: &[u8]) -> bool {
        let found = self.peek().is_some_and(|byte| expected.contains(&byte));
        self.at += usize::from(found);
        found
    }

    fn word(&mut self) -> bool {
        self.skip_while(|byte| byte.is_ascii_alphanumeric() || b"_.+-".contains(&byte))
    }

    fn field(&mut self) -> Result<Field<'a>, &'static str> {
        let (text, start) = (self.text, self.at);
        if !self.word() {
            return Err("expected a field name");
        }
        let name = &text[start..self.at];
        let has_colon = self.accept(b":");
        let (first, value_start) = (self.peek(), self.at);
        let value_end = match first {
            Some(b'{' | b'[' | b'<') => self.group()?,
            _ if !has_colon => return Err("expected `:`, `{` or `[` after the field name"),
            Some(b'"' | b'\'') => self.strings()?,
            _ => self.word().then_some(self.at).ok_or("expected a value")?,
        };
        let end = if self.accept(b",;") { self.at } else { value_end };
        Ok(Field {
            name,
            value: &text[value_start..value_end],
            span: start..end,
        })
    }

    /// Reads adjacent string literals, which form one value, and returns their end.
    fn strings(&mut self) -> Result<usize, &'static str> {
        let mut end = self.at;
        while let Some(quote @ (b'"' | b'\'')) = self.peek() {
            self.at += 1;
            while self.current() != Some(quote) {
                self.at += match self.current() {
                    None | Some(b'\n') => return Err("a string is not closed"),
                    Some(b'\\') => 2,
                    Some(_) => 1,
                };
            }
            self.at += 1;
            end = self.at;
        }
        Ok(end)
    }

    /// Reads a message or list, and returns its end.
    fn group(&mut self) -> Result<usize, &'static str> {
        let (start, mut open) = (self.at, Vec::new());
        while let Some(byte) = self.peek() {
            match byte {
                b'"' | b'\'' => {
                    self.strings()?;
                    continue;
                }
                b'{' => open.push(b'}'),
                b'[' => open.push(b']'),
                b'<' => open.push(b'>'),
                b'}' | b']' | b'>' => {
                    open.pop()
                        .filter(|expected| *expected == byte)
                        .ok_or("brackets do not match")?;
                }
                _ if !byte.is_ascii() => return Err("a non-ASCII character is outside a string or comment"),
                _ => {}
            }
            self.at += 1;
            if open.is_empty() {
                return Ok(self.at);
            }
        }
        self.at = start;
        Err("a bracket is not closed")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CONFIG: &str =
        "# name: \"é\" {\r\nname: 'a' 'b', input [{name: \"}\\\"#é\" dims: [-1]}] # ]\nmax_batch_size:8 x: <y {}>";

    #[test]
    fn nested_fields_strings_and_comments_are_not_top_level_fields() {
        let fields = fields(CONFIG).unwrap();
        let names: Vec<_> = fields.iter().map(|field| field.name).collect();
        assert_eq!(names, ["name", "input", "max_batch_size", "x"]);
        assert_eq!(&CONFIG[fields[0].span.clone()], "name: 'a' 'b',");
        assert_eq!(fields[2].value, "8");
    }

    #[test]
    fn nested_values_are_found_in_lists_and_repeated_fields() {
        let text = "n: 'x' e { s [{n: 'a' m {n: 'x'}}, # {n: 'x'}\n <n: \"b\">] s: {n: c} s [] }";
        assert_eq!(values(text, &["e", "s", "n"]), ["a", "b", "c"]);
        assert!(values(text, &["n", "s"]).is_empty());
    }

    #[test]
    fn errors_name_the_line() {
        for broken in [
            "a: \"b\n\"",
            "a {\n\n",
            "a [}",
            "}",
            "a b",
            "a:",
            "a: “b”",
            "a { b: “c” }",
        ] {
            let error = fields(&format!("x: 1\n{broken}")).unwrap_err();
            assert!(error.starts_with("line 2: "), "{broken}: {error}");
        }
    }

    #[test]
    fn a_file_truncated_inside_a_list_is_refused() {
        let list = fields(CONFIG).unwrap()[1].span.clone();
        for end in list.skip(1).filter(|end| CONFIG.is_char_boundary(*end)) {
            assert!(fields(&CONFIG[..end]).is_err(), "{end}");
        }
    }
}
