//! The items that no generated document lists, found by pattern in the source.
//!
//! If a refactoring moves an item out of reach of its pattern, the item is reported as missing: adjust the pattern.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use anyhow::{Context as _, Result};
use regex::{Captures, Regex};

use super::Surface;

/// Path pattern, content pattern, and the item with `{}` for the content pattern's group.
const PATTERNS: &[(&str, &str, &str)] = &[
    ("^src/agent/", ROUTE, "route agent {}"),
    ("^src/router/", ROUTE, "route router {}"),
    ("^src/supervisor/", ROUTE, "route supervisor {}"),
    ("^src/registry/", ROUTE, "route registry {}"),
    ("^src/backup/", ROUTE, "route backup {}"),
    (
        "^src/(registry|backup)/",
        r#""(quorate_(?:registry|model|syncer|backup)_\w*[a-z])""#,
        "metric {}",
    ),
    ("^src/(planner|supervisor)/src/backup", CODE, "finding backup {}"),
    ("^src/agent/", r#""(quorate_agent_\w+)""#, "metric {}"),
    ("^src/router/", r#""(quorate_router_\w+)""#, "metric {}"),
    ("^src/supervisor/", r#""(quorate_\w*[a-z])""#, "metric {}"),
    ("^src/model/src/(mariadb/)?apply", r#"Ok\(\(\s*"(\w+)","#, "event {}"),
    ("^src/model/src/mariadb/event_kind", r#"=> "(\w+)","#, "event {}"),
    ("^src/(app/(src/)?)?output/", r"(?:Exit|Self)::(\w+ => \d+),", "exit {}"),
    ("^src/(planner|supervisor)/src/redis", CODE, "finding redis {}"),
    ("^src/app/(src/cli|cli/src)/redis", CODE, "finding redis {}"),
    ("^src/(planner|supervisor)/src/seaweedfs", CODE, "finding seaweedfs {}"),
    ("^src/app/(src/cli|cli/src)/storage", CODE, "finding seaweedfs {}"),
    (FINDING_SOURCES, CODE, "finding {}"),
    // Codes that are assembled at run time.
    ("mariadb/src/contract", r#"\brule\(\s*"(\w+)""#, "finding variable.{}"),
    (
        "^src/model/src/.*(alike|config_drift)",
        r#"\b(?:alike|setting)\(\s*"(\w+)""#,
        "finding differs.{}",
    ),
    (
        "supervisor/src/certificates",
        r#"\bfind\(\s*"(\w+)""#,
        "finding certificate.{}",
    ),
    (
        "views/doctor",
        r#"NodeStateView::[^\n]*=> [({\s]+"(\w+)","#,
        "finding node.{}",
    ),
];

const ROUTE: &str = r#"\.route\(\s*"(/[^"]*)""#;
const CODE: &str = r#""([a-z_]+\.[a-z_]+)""#;
const FINDING_SOURCES: &str = concat!(
    "^(adapters/mariadb/src/doctor|src/agent/src/(mariadb|host|shell)|src/model/src/(mariadb|tier)|src/planner/src/mariadb",
    "|src/supervisor/src/(rest/views|(mariadb/)?machine|certificates|group))"
);

/// Strings that look like a finding code and are none: file names and `weed shell` commands.
const NOT_A_CODE: &str = concat!(
    r"^\w+\.(aof|cnf|conf|index|json|log|pid|rdb|rs|sock|sql)$",
    r"|^(note\.new|ec\.encode|volume\.balance|volume\.fsck)$"
);

/// Files whose serialised types and `json!` keys are the output of `--json`; the group is the command.
const CLI_JSON_SOURCES: &str = concat!(
    "^src/app/src/cli/([a-z]+)|^src/app/src/(lab)/(?:demo|down|inventory|play)|^src/app/src/(manifests)/answers",
    // The same files from 0.3.0 on.
    "|^src/app/cli/src/([a-z]+)|^src/(lab)/src/(?:demo|down|inventory|play|faults)|^src/deploy/src/(manifests)/(?:answers|values)",
    "|^src/deploy/src/install/([a-z]+)|^src/deploy/src/(restore)|^src/(?:app/)?(output)/",
    "|^src/app/src/(output)/|^src/model/src/(redis)/(?:examination|health_report|shift|slot_migration|step)"
);

/// Further sources of `--json` output, whose paths do not name the command.
const CLI_JSON_FILES: [(&str, &str); 5] = [
    // The findings of `redis check` are flattened from the shared type.
    ("src/model/src/tier/finding.rs", "redis"),
    ("src/deploy/src/site/quorate_yaml/backup.rs", "manifests"),
    ("src/deploy/src/site/quorate_yaml/disk.rs", "manifests"),
    ("src/deploy/src/site/quorate_yaml/engines.rs", "manifests"),
    ("src/deploy/src/site/quorate_yaml/values.rs", "manifests"),
];

/// A source file without its comments and tests.
struct File {
    /// Relative to the root of the repository.
    path: String,
    code: String,
}

pub(super) fn collect(root: &Path, surface: &mut Surface) -> Result<()> {
    let mut files = Vec::new();
    for folder in ["src", "adapters"] {
        read_tree(root, &root.join(folder), &mut files)?;
    }
    spell_out_codes(&mut files)?;
    // Describing a metric does not export it, and comparing with a code does not report it.
    let mentions = Regex::new(r#"describe_\w+!\(\s*"\w+"|code == "[\w.]+""#)?;
    for file in &mut files {
        if file.code.contains("describe_") || file.code.contains("code == ") {
            file.code = mentions.replace_all(&file.code, "").into_owned();
        }
    }
    let not_a_code = Regex::new(NOT_A_CODE)?;
    for (paths, pattern, template) in PATTERNS {
        let (paths, pattern) = (Regex::new(paths)?, Regex::new(pattern)?);
        for file in files.iter().filter(|file| paths.is_match(&file.path)) {
            let names = groups(&pattern, &file.code).filter(|name| !not_a_code.is_match(name));
            surface.extend(names.map(|name| template.replace("{}", name)));
        }
    }
    collect_privileges(&files, surface)?;
    collect_cli_json(&files, surface)
}

/// Replaces each use of a `FindingCode` by its name, as the releases wrote it. The list of codes itself reports none.
fn spell_out_codes(files: &mut Vec<File>) -> Result<()> {
    let Some(at) = files
        .iter()
        .position(|file| file.path.ends_with("tier/finding_code.rs"))
    else {
        return Ok(());
    };
    let list = files.remove(at).code;
    let (entry, usage) = (
        Regex::new(r#"(\w+) = ("[\w.]+"),"#)?,
        Regex::new(r#"FindingCode::(?:variable\("(\w+)"\)|(\w+))"#)?,
    );
    let names: BTreeMap<&str, &str> = entry.captures_iter(&list).map(|it| it.extract().1.into()).collect();
    for file in files.iter_mut().filter(|file| file.code.contains("FindingCode::")) {
        let spelt = usage.replace_all(&file.code, |found: &Captures<'_>| match found.get(1) {
            Some(variable) => format!("\"variable.{}\"", variable.as_str()),
            None => names.get(&found[2]).copied().unwrap_or_default().to_owned(),
        });
        file.code = spelt.into_owned();
    }
    Ok(())
}

fn collect_privileges(files: &[File], surface: &mut Surface) -> Result<()> {
    let (list, name) = (
        Regex::new(r"const AGENT_PRIVILEGES[^=]*=((?s:.*?))\];")?,
        Regex::new(r#""([A-Z_ ]+)""#)?,
    );
    let files = files.iter().filter(|file| file.path.starts_with("adapters/mariadb/"));
    for privileges in files.flat_map(|file| groups(&list, &file.code)) {
        let codes = groups(&name, privileges).map(|name| name.to_lowercase().replace(' ', "_"));
        surface.extend(codes.map(|code| format!("finding privilege.{code}")));
    }
    Ok(())
}

/// Most commands print a REST response, which OpenAPI describes. These are the fields that the CLI adds.
fn collect_cli_json(files: &[File], surface: &mut Surface) -> Result<()> {
    let paths = Regex::new(CLI_JSON_SOURCES)?;
    let types = Regex::new(r"#\[derive\([^)]*\bSerialize\b[^{;]*\{\n((?s:.*?))\n\}")?;
    let fields = Regex::new(r"(?m)^((?: +#\[.*\n)*) +(?:pub(?:\(\w+\))? )?([a-z_0-9]+): ")?;
    let (renamed, keys) = (Regex::new(r#"rename = "(\w+)""#)?, Regex::new(r#""(\w+)": "#)?);
    for file in files {
        let listed = CLI_JSON_FILES
            .iter()
            .find(|(path, _)| *path == file.path)
            .map(|it| it.1);
        let Some(command) = groups(&paths, &file.path).next().or(listed) else {
            continue;
        };
        let mut names: Vec<&str> = groups(&keys, &file.code).collect();
        for field in groups(&types, &file.code).flat_map(|body| fields.captures_iter(body)) {
            let (_, [attributes, name]) = field.extract();
            if !attributes.contains("(skip)") && !attributes.contains("(flatten)") {
                names.push(groups(&renamed, attributes).next().unwrap_or(name));
            }
        }
        surface.extend(names.iter().map(|name| format!("cli-json {command} {name}")));
    }
    Ok(())
}

/// The first participating group of each match.
fn groups<'a>(pattern: &Regex, text: &'a str) -> impl Iterator<Item = &'a str> {
    let matches = pattern.captures_iter(text);
    matches.filter_map(|found| found.iter().skip(1).flatten().next().map(|group| group.as_str()))
}

fn read_tree(root: &Path, folder: &Path, files: &mut Vec<File>) -> Result<()> {
    for entry in fs::read_dir(folder).with_context(|| format!("listing {}", folder.display()))? {
        let path = entry?.path();
        let stem = path.file_stem().unwrap_or_default().to_string_lossy();
        if ["tests", "benches", "examples"].contains(&&*stem) || stem.ends_with("_test") {
            continue;
        }
        if path.is_dir() {
            read_tree(root, &path, files)?;
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let text = fs::read_to_string(&path)?;
            let product = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
            let lines = product.lines().filter(|line| !line.trim_start().starts_with("//"));
            files.push(File {
                path: path.strip_prefix(root)?.display().to_string(),
                code: lines.collect::<Vec<_>>().join("\n"),
            });
        }
    }
    Ok(())
}
