//! Checks that the alert rules pass their tests, and that every metric in the rules and dashboards exists.

use std::process::{Command, Stdio};

use crate::context::Context;
use crate::outcome::Outcome;
use crate::source;

const FOLDER: &str = "manifests/monitoring";

pub(super) fn run(context: &Context) -> anyhow::Result<Outcome> {
    let folder = context.root().join(FOLDER);
    let code = source::files(context.root(), "metric.rs")?;
    let code: String = code.iter().map(|file| file.text.as_str()).collect();
    let mut findings = Vec::new();
    for file in ["quorate.rules.yaml", "quorate.dashboard.json"] {
        let text = std::fs::read_to_string(folder.join(file))?;
        let unknown = metrics(&text).filter(|name| !code.contains(&format!("\"{name}\"")));
        findings.extend(unknown.map(|name| format!("{FOLDER}/{file}: no supervisor has a metric `{name}`")));
    }
    let mut exporters = String::new();
    for component in [
        "src/supervisor/src",
        "src/agent/src",
        "src/router/core/src",
        "src/router/redis/src",
        "src/router/s3/src",
        "src/router/inference/src",
        "src/registry/src",
    ] {
        let files = source::files(&context.root().join(component), ".rs")?;
        exporters.extend(files.into_iter().map(|file| file.text));
    }
    for file in ["platform.rules.yaml", "platform.dashboard.json"] {
        let text = std::fs::read_to_string(folder.join(file))?;
        let names = metrics(&text).map(|name| {
            name.trim_end_matches("_sum")
                .trim_end_matches("_count")
                .trim_end_matches("_bucket")
        });
        let unknown = names.filter(|name| !exporters.contains(&format!("\"{name}\"")));
        findings.extend(unknown.map(|name| format!("{FOLDER}/{file}: no component has a metric `{name}`")));
    }
    let promtool = |args: &[&str]| {
        let mut command = Command::new("promtool");
        command.current_dir(&folder).args(args).stdin(Stdio::null());
        command
    };
    for args in [
        ["check", "rules", "quorate.rules.yaml"],
        ["test", "rules", "quorate.test.yaml"],
        ["check", "rules", "platform.rules.yaml"],
        ["test", "rules", "platform.test.yaml"],
    ] {
        if !context.run(promtool(&args))?.success() {
            findings.push(format!("`promtool {}` failed, see above", args.join(" ")));
        }
    }
    Ok(Outcome::from_findings(findings, "rules, their tests, metrics by name"))
}

/// Every word that is the name of one of our metrics.
fn metrics(text: &str) -> impl Iterator<Item = &str> {
    let words = text.split(|letter: char| !(letter.is_ascii_alphanumeric() || letter == '_'));
    words.filter(|word| word.starts_with("quorate_"))
}

#[cfg(test)]
mod unit {
    use super::*;

    #[test]
    fn metrics_are_found_in_expressions() {
        let found: Vec<_> = metrics("max(quorate_writable) == 0 # see `quorate status`, quorate.rules").collect();
        assert_eq!(found, ["quorate_writable"]);
    }
}
