//! Removes secrets and row data from everything that enters a support bundle.
//!
//! Servers quote statements and values without escaping them, so the end of a quotation cannot be found. A message is therefore cut
//! where the first one begins, and log lines that begin no record are dropped. That suffices for Quorate's own log, which escapes line
//! breaks. Of a log that a server writes to, only [`KnownText`] remains.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use anyhow::Context as _;
use regex::Regex;
use serde_json::Value;

use super::known_text::{KnownText, REMOVED};
use super::source::Format;

/// The text that leads to a value. A message is kept up to the end of the first match.
const LEAD: &str = r#"(?x-u)
      \n | " | /\* | \x60
    | (?: ^ | (?u:[^a-zA-Z]) | \b[bxnBXN] ) '
    # Settings and log fields.
    | (?i: (?: pass(?:word|wd|phrase)? | pwd | secret | token | key | auth(?:orization)? | signature | credential ) (?: \s*= | :\s )
         | \b(?: statement | query | path | value ) [=:] | requirepass | (?:master|primary)auth | -pass(?:word)?\s | bearer\s
         | ^\s*(?: user\s | rename-command | environment= | init[-_]connect ) )
    # Statements, and the paths of objects.
    | Event\ Scheduler: | \(45\d{3}\): | carried\ out\ [\d-]+: | /buckets/[\w.-]+/
    | (?i: \b(?: (?:insert|replace)\s+(?:\w+\s+)?into | update\s+[\w.]+\s+set | delete\s+from | identified\s+(?:by|via|with) )\b )
    | \b(?: SELECT | VALUES | WHERE | CALL )\b
    # InnoDB's records, and memory in crash reports.
    | \b(?: TUPLE | RECORD | hex | asc )\b | \)\ ->
    | -----BEGIN | AGE-SECRET-KEY"#;
/// Quotation marks that hold no data, and are taken off first: those of a field's value, and of a name or command in Quorate's messages.
const MARKUP: [&str; 2] = [
    r#"(\w=|Id\(|(?:doing|detail|text|why|door): )"((?:\\.|[^"\\])*)""#,
    r"(?-u:\B)`((?:quorate|kubectl) [^`]*|[\w./:=-]+)`(?-u:\B)",
];
/// The start of a record of Quorate or systemd, or of a fatal error.
const RECORD: &str = r"(?x) ^(?:
      [\d-]{10}T[\d:.]+Z \s+ (?:INFO|WARN|ERROR) \s (?:quorate|openraft|\w+[{:])
    | quorate-[\w-]+\.service: | error:\s | \ \ (?:because|hint):\s | ERROR\s\d+\s\( | thread\s.*\spanicked\sat )";
/// A line that may begin a value with line breaks: an error of MariaDB or its client, a record of Redis or SeaweedFS, or a fatal error
/// that quotes a server.
const UNESCAPED: &str = r"(?x) ^(?:
      [\d-]{6,10} \s+ [\d:]{7,8} \s (?:\d+\s)? \[ERROR\] | ERROR\s\d+\s\( | \d+:[MSCX]\s | [IWEF]\d{4}\s
    | (?: error | \ \ because ): .* (?: \s' | \(45\d{3}\) ) )";
/// The fields that hold a secret, data, or anything that the user chooses.
const FIELD: &str = r"(?xi-u) (?: pass(?:word|wd|phrase)? | pwd | secret | token | key | auth(?:orization)? | credentials? )$
    | ^(?: statement | path | value | result | task | env | args | annotations | output | webhook | user\s[[:ascii:]]* | rename-command | init[-_]connect )$";

pub(super) struct Redactor {
    /// The longest first, in case one contains another.
    secrets: Vec<String>,
    lead: Regex,
    markup: [Regex; 2],
    record: Regex,
    unescaped: Regex,
    known_text: KnownText,
    field: Regex,
    userinfo: Regex,
}

impl Redactor {
    pub(super) fn new(secrets: BTreeSet<String>) -> Result<Self, regex::Error> {
        let mut secrets = Vec::from_iter(secrets);
        secrets.sort_by_key(|it| Reverse(it.len()));
        Ok(Self {
            secrets,
            lead: Regex::new(LEAD)?,
            markup: [Regex::new(MARKUP[0])?, Regex::new(MARKUP[1])?],
            record: Regex::new(RECORD)?,
            unescaped: Regex::new(UNESCAPED)?,
            known_text: KnownText::new()?,
            field: Regex::new(FIELD)?,
            userinfo: Regex::new(r"(://)\S+@|\S+@(tcp\()")?,
        })
    }

    /// A parser's error is not passed on, because it may quote the content.
    pub(super) fn file(&self, format: Format, text: &str) -> anyhow::Result<String> {
        let lines: Vec<String> = match format {
            Format::Yaml => {
                let document = serde_saphyr::from_str::<Value>(text)
                    .ok()
                    .filter(Value::is_object)
                    .context("it is not a YAML map")?;
                return Ok(serde_saphyr::to_string(&self.value(document))?);
            }
            Format::Json => {
                let documents = serde_json::Deserializer::from_str(text).into_iter();
                documents
                    .map(|it| Some(format!("{:#}", self.value(it.ok()?))))
                    .collect::<Option<_>>()
                    .context("it is not JSON")?
            }
            Format::Text => {
                let lines = text.lines().filter(|it| !it.trim_start().starts_with(['#', ';']));
                lines
                    .map(|it| self.line(it.split(" #").next().unwrap_or_default()))
                    .collect()
            }
            // A model can add metrics of its own to Triton's.
            Format::Metrics => text
                .lines()
                .filter(|it| it.starts_with("quorate_") || it.starts_with("nv_"))
                .map(|it| self.without_secrets(it))
                .collect(),
            Format::Log => self.log(text),
            Format::ServerLog => text.lines().filter_map(|it| self.untrusted_record(it)).collect(),
        };
        Ok(lines.iter().flat_map(|it| [it, "\n"]).collect())
    }

    pub(super) fn line(&self, text: &str) -> String {
        let text = self.without_secrets(text.trim_end());
        let text = self.userinfo.replace_all(&text, "$1$2");
        let text = self.markup[0].replace_all(&text, "$1$2");
        let text = self.markup[1].replace_all(&text, "$1");
        let kept = match self.lead.find(&text) {
            Some(lead) => format!(
                "{} {REMOVED}",
                text[..lead.end()].trim_end_matches(['\n', '"', '\'', '`', '\\', ' '])
            ),
            None => text.into_owned(),
        };
        kept.replace(char::is_control, " ")
    }

    /// Trusts the lines up to the first one whose value may continue on later lines.
    fn log(&self, text: &str) -> Vec<String> {
        let (mut kept, mut is_trusted) = (Vec::new(), true);
        for line in text.lines() {
            let own = is_trusted.then(|| self.own_record(line)).flatten();
            kept.extend(own.or_else(|| self.untrusted_record(line)));
            is_trusted &= !self.unescaped.is_match(line);
        }
        kept
    }

    fn untrusted_record(&self, line: &str) -> Option<String> {
        if !line.starts_with('{') {
            return self.known_text.reduce(&self.line(line));
        }
        let record: Value = serde_json::from_str(line).ok()?;
        let fields = ["timestamp", "level", "message", "error"].map(|it| record[it].as_str().unwrap_or_default());
        self.known_text.reduce(&self.line(&fields.join(" ")))
    }

    /// Debug records are dropped too: libraries write whole requests at that level.
    fn own_record(&self, line: &str) -> Option<String> {
        if !line.starts_with('{') {
            return self.record.is_match(line).then(|| self.line(line));
        }
        let record: Value = serde_json::from_str(line).ok()?;
        let is_own = ["quorate", "openraft"]
            .iter()
            .any(|it| record["target"].as_str().is_some_and(|target| target.starts_with(it)));
        (is_own && ["INFO", "WARN", "ERROR"].iter().any(|it| record["level"] == *it))
            .then(|| self.value(record).to_string())
    }

    fn value(&self, value: Value) -> Value {
        match value {
            Value::String(text) => self.line(&text).into(),
            Value::Array(items) => items.into_iter().map(|it| self.value(it)).collect(),
            Value::Object(fields) => fields
                .into_iter()
                .map(|(name, value)| {
                    let is_private = self.field.is_match(&name) && !value.is_null() && !value.is_boolean();
                    (
                        self.line(&name),
                        if is_private { REMOVED.into() } else { self.value(value) },
                    )
                })
                .collect(),
            other => other,
        }
    }

    fn without_secrets(&self, text: &str) -> String {
        let found = self.secrets.iter().filter(|it| text.contains(*it));
        found.fold(text.to_owned(), |text, secret| text.replace(secret, REMOVED))
    }
}
