//! The schemas of `hosts.yaml` and `quorate.yaml` accept what the commands accept, and catch typing errors.

use std::fs;
use std::path::Path;

use regex::Regex;
use serde_json::Value;

use crate::{run, text};

const HOSTS: &str = "hosts: {a: 192.0.2.1, b: 192.0.2.2, c: 192.0.2.3}\nsupervisors: [a, b, c]\nrouters: [a]\n";

/// A settings file's name, the command that reads it, and its schema.
struct Format {
    file: String,
    command: &'static str,
    schema: Value,
}

impl Format {
    fn both() -> [Self; 2] {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(run(&["gen", text(dir.path())]).0, 0);
        [("hosts", "init"), ("quorate", "manifests")].map(|(name, command)| Self {
            file: format!("{name}.yaml"),
            command,
            schema: serde_json::from_slice(&fs::read(dir.path().join(format!("{name}.schema.json"))).unwrap()).unwrap(),
        })
    }

    fn schema_accepts(&self, settings: &str) -> bool {
        self.is_valid(&self.schema, &serde_saphyr::from_str(settings).unwrap())
    }

    fn command_accepts(&self, settings: &str) -> bool {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join(&self.file), settings).unwrap();
        run(&[self.command, text(dir.path())]).0 == 0
    }

    /// Validates with the keywords of draft 7 that these schemas use. Any other fails the test.
    fn is_valid(&self, schema: &Value, value: &Value) -> bool {
        let Some(keywords) = schema.as_object() else {
            return schema == true;
        };
        let (fields, matches) = (
            || value.as_object().into_iter().flatten(),
            |it| self.is_valid(it, value),
        );
        keywords.iter().all(|(keyword, rule)| match keyword.as_str() {
            "$ref" => matches(self.schema.pointer(&rule.as_str().unwrap()[1..]).unwrap()),
            "allOf" => list(rule).all(matches),
            "anyOf" => list(rule).any(matches),
            "oneOf" => list(rule).filter(|it| matches(it)).count() == 1,
            "type" => list(rule).chain([rule]).any(|kind| has_type(value, kind)),
            "const" => rule == value,
            "enum" => list(rule).any(|it| it == value),
            "minimum" => value.as_f64().is_none_or(|it| it >= rule.as_f64().unwrap()),
            "maximum" => value.as_f64().is_none_or(|it| it <= rule.as_f64().unwrap()),
            "pattern" => value
                .as_str()
                .is_none_or(|it| Regex::new(rule.as_str().unwrap()).unwrap().is_match(it)),
            "items" => list(value).all(|it| self.is_valid(rule, it)),
            "minItems" => value.as_array().is_none_or(|it| Some(it.len() as u64) >= rule.as_u64()),
            "maxItems" => value.as_array().is_none_or(|it| Some(it.len() as u64) <= rule.as_u64()),
            "uniqueItems" => list(value).all(|item| list(value).filter(|it| *it == item).count() == 1),
            "required" => !value.is_object() || list(rule).all(|key| fields().any(|(name, _)| key == name)),
            "properties" => fields().all(|(name, it)| rule.get(name).is_none_or(|rule| self.is_valid(rule, it))),
            "additionalProperties" => {
                fields().all(|(name, it)| schema["properties"].get(name).is_some() || self.is_valid(rule, it))
            }
            "$schema" | "definitions" | "title" | "description" | "default" | "format" => true,
            other => panic!("unknown keyword {other}"),
        })
    }
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

fn has_type(value: &Value, kind: &Value) -> bool {
    match value {
        Value::Null => kind == "null",
        Value::Bool(_) => kind == "boolean",
        Value::Number(number) => kind == "number" || (kind == "integer" && !number.is_f64()),
        Value::String(_) => kind == "string",
        Value::Array(_) => kind == "array",
        Value::Object(_) => kind == "object",
    }
}

#[test]
fn the_examples_and_overlays_are_valid() {
    let [hosts, quorate] = Format::both();
    let commented = Regex::new(r"(?m)^# ([a-z_]+: )").unwrap();
    for format in [&hosts, &quorate] {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(run(&[format.command, text(dir.path())]).0, 0);
        let example = fs::read_to_string(dir.path().join(&format.file)).unwrap();
        assert!(format.schema_accepts(&example), "{example}");
        let enabled = commented.replace_all(&example, "$1").into_owned();
        assert!(format.schema_accepts(&enabled), "{enabled}");
    }
    for overlay in fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("../../manifests/overlays")).unwrap() {
        let settings = fs::read_to_string(overlay.unwrap().path().join(&quorate.file)).unwrap();
        assert!(quorate.schema_accepts(&settings), "{settings}");
    }
}

#[test]
fn the_manuals_settings_are_valid() {
    let ([hosts, quorate], docs) = (Format::both(), Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs"));
    let (block, mut count) = (Regex::new(r"(?s)```yaml\n(.*?)```").unwrap(), 0);
    let pages = fs::read_dir(docs).unwrap().map(|it| it.unwrap().path());
    for page in pages
        .filter(|it| it.extension().is_some_and(|it| it == "md"))
        .map(|it| fs::read_to_string(it).unwrap())
    {
        for settings in block.captures_iter(&page).map(|it| it.extract::<1>().1[0]) {
            for format in [&hosts, &quorate].into_iter().filter(|it| it.command_accepts(settings)) {
                assert!(format.schema_accepts(settings), "{}: {settings}", format.file);
                count += 1;
            }
        }
    }
    assert!(count >= 8, "{count}");
}

#[test]
fn schema_and_command_agree() {
    let [hosts, quorate] = Format::both();
    let cases = [
        (&hosts, "mariadb: {hosts: [a], buffer_pool_mib: 4Gi}", true),
        (
            &hosts,
            "redis: {hosts: [a, b, c], settings: {hz: 20, appendfsync: always}}",
            true,
        ),
        (
            &hosts,
            "mariadb: {hosts: [a]}\ninference: {servers: [{host: b}], wait_ms: 1.5s}",
            true,
        ),
        (&hosts, "mariadb: {hosts: [a], pool: 1}", false),
        (&hosts, "mariadb: {}", false),
        (&hosts, "mariadb: {hosts: [a]}\nreddis: {}", false),
        (
            &quorate,
            "clusters: {a: {memory_mib: 1.5 GiB, settings: {max_connections: 1000, slow_query_log: true}}}",
            true,
        ),
        (&quorate, "redis: [{}, {name: hot, port: 6381, memory_mib: 2Gi}]", true),
        (
            &quorate,
            "redis:\nseaweedfs: {fsync_interval_s: 1s, settings: {volume: {compactionMBps: 50}}}",
            true,
        ),
        (
            &quorate,
            "backup: {claim: nfs, schedule: {keep_days: 14d, at: '03:00'}}",
            true,
        ),
        (
            &quorate,
            "router_pod: {node_selector: {gpu: true}, resources: {limits: {cpu: 2, memory: 1Gi}}}",
            true,
        ),
        (&quorate, "redis: {memory_mib: 4G}", false),
        (&quorate, "redis: [{node: 6}]", false),
        (&quorate, "redis: {nodes: 6Gi}", false),
        (&quorate, "sidecar: clasic", false),
        (&quorate, "name_space: data", false),
    ];
    for (format, settings, is_valid) in cases {
        let settings = if format.command == "init" { HOSTS } else { "" }.to_owned() + settings;
        let verdicts = (format.command_accepts(&settings), format.schema_accepts(&settings));
        assert_eq!(verdicts, (is_valid, is_valid), "{settings}");
    }
}
