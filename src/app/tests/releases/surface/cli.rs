//! Commands, flags and arguments, from the `--help` of every command in the generated reference.
//!
//! The reference lists the global options only once, so it cannot show that each command accepts them.

use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use regex::Regex;

use super::Surface;

pub(super) fn collect(binary: &Path, reference: &str, surface: &mut Surface) -> Result<()> {
    let heading = Regex::new(r"^  (?:(-\w), |    )(--[\w-]+)|^  ([<\[][A-Z][^ ]*)")?;
    let details = Regex::new(r"^\s+(?:- ([\w-]+)(?::|$)|.*\[possible values: ([^\]]+)\]|.*\[env: (\w+))")?;
    for command in reference.lines().filter_map(|line| line.strip_prefix("## ")) {
        let help = help(binary, command)?;
        surface.insert(format!("command {command}"));
        let usage = help.lines().find_map(|line| line.strip_prefix("Usage: "));
        collect_required(command, usage.context("a command without usage")?, surface);

        let (mut current, mut position) = ("", 0);
        for line in help.lines() {
            if let Some(found) = heading.captures(line) {
                let mut names = found.iter().skip(1).flatten().map(|name| name.as_str());
                current = names.clone().last().unwrap_or_default();
                if current.starts_with('-') {
                    surface.extend(names.by_ref().map(|flag| format!("flag {command} {flag}")));
                } else {
                    position += 1;
                    surface.insert(format!("argument {command} {position}"));
                }
            } else if let Some(found) = details.captures(line) {
                let values = found.get(1).or_else(|| found.get(2));
                let values = values.into_iter().flat_map(|list| list.as_str().split(", "));
                surface.extend(values.map(|value| format!("value {current} {value}")));
                surface.extend(found.get(3).map(|name| format!("env {current} {}", name.as_str())));
            }
        }
    }
    Ok(())
}

fn help(binary: &Path, command: &str) -> Result<String> {
    let mut process = Command::new(binary);
    process.args(command.split(' ').skip(1)).arg("--help");
    // The width of the reference, from which the earlier snapshots were taken.
    let output = process.env_clear().env("COLUMNS", "110").output();
    let output = output.with_context(|| format!("running {}", binary.display()))?;
    ensure!(output.status.success(), "`{command} --help` failed: {output:?}");
    Ok(String::from_utf8(output.stdout)?)
}

/// A usage line shows required flags and arguments without square brackets.
fn collect_required(command: &str, usage: &str, surface: &mut Surface) {
    let (mut position, mut previous) = (0, "");
    for word in usage.split(' ') {
        let is_flag = |word: &str| word.starts_with("--") && word != "--";
        if is_flag(word) || word.starts_with("<--") {
            surface.insert(format!("requires command {command}: {word}"));
        } else if word.starts_with('<') && !is_flag(previous) {
            position += 1;
            surface.insert(format!("requires command {command}: argument {position}"));
        }
        // In `<ID|--host <NAME>>`, the second word is the flag's value.
        previous = word.rsplit('|').next().filter(|it| !it.ends_with('>')).unwrap_or(word);
    }
}
