//! The files of the suite that can run against an existing server, in a seeded random order.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use quorate_testkit::Rng;
use regex::bytes::Regex;

use super::suite::FOLDER;

const SUITES: [&str; 5] = ["main", "innodb", "vcol", "gcol", "json"];
/// Files beside a test that give it its own server.
const SERVER_SETTINGS: [&str; 4] = [".opt", "-master.opt", "-master.sh", ".cnf"];
/// A test is left out if it needs another build or server, runs programs, connects elsewhere, or changes replication or accounts'
/// tables, which belong to the agents.
const EXCLUDED: &str = r"(?imx)
    have_debug | big_test | master-slave | not_embedded_server | windows\.inc | (restart|shutdown|kill|start)_mysqld | shutdown_server
  | ^\s*(--\s*)?(exec|execw|system|perl|shutdown)\b | ipv[46] | federated | create\s+server | \b(un)?install\s+(plugin|soname)
  | (change|reset|start|stop)\s+(master|slave|replica) | sql_log_bin | binlog_format | read_only | gtid | rpl_semi
  | (into|from|update|table|tables)\s+mysql\.(user|global_priv|db|proc|\w+_priv)\b | drop\s+database\s+mysql\b";

/// Their direct run alone stops replication, or occupies the replicas for minutes.
const STALL_REPLICAS: [&str; 4] = ["ctype_eucjpms", "ctype_euckr", "events_1", "ssl_compress"];

/// The path within the suite's folder of `name`, which is `SUITE.TEST`, or `TEST` of `main`.
pub(super) fn path(name: &str) -> PathBuf {
    let (suite, test) = name
        .split_once('.')
        .filter(|it| SUITES.contains(&it.0))
        .unwrap_or(("main", name));
    folder(suite).join(format!("{test}.test"))
}

fn folder(suite: &str) -> PathBuf {
    match suite {
        "main" => suite.into(),
        _ => Path::new("suite").join(suite).join("t"),
    }
}

/// The names of all such files.
///
/// # Errors
/// If the suite cannot be read.
pub fn shuffled(seed: u64) -> Result<Vec<String>> {
    let (excluded, mut names) = (Regex::new(EXCLUDED)?, Vec::new());
    for suite in SUITES {
        let folder = Path::new(FOLDER).join(folder(suite));
        for entry in fs::read_dir(&folder).with_context(|| folder.display().to_string())? {
            let file = entry?.file_name();
            let Some(test) = file.to_str().and_then(|name| name.strip_suffix(".test")) else {
                continue;
            };
            let has_settings = SERVER_SETTINGS
                .iter()
                .any(|end| folder.join(format!("{test}{end}")).exists());
            if !has_settings && !is_excluded(&folder.join(&file), &excluded, 0)? {
                names.push(format!("{suite}.{test}").trim_start_matches("main.").to_owned());
            }
        }
    }
    names.sort_unstable();
    let mut rng = Rng::new(seed);
    for end in (1..names.len()).rev() {
        names.swap(end, rng.index(end + 1));
    }
    names.retain(|name| !STALL_REPLICAS.contains(&name.as_str()));
    Ok(names)
}

/// Also follows the files that it includes.
fn is_excluded(file: &Path, excluded: &Regex, depth: u32) -> Result<bool> {
    const DEPTH_MAX: u32 = 4;
    let text = fs::read(file).with_context(|| file.display().to_string())?;
    if excluded.is_match(&text) {
        return Ok(true);
    }
    for line in String::from_utf8_lossy(&text).lines().filter(|_| depth < DEPTH_MAX) {
        let Some(name) = line.trim_start_matches(['-', ' ', '\t']).strip_prefix("source ") else {
            continue;
        };
        let name = name.trim().trim_end_matches(';');
        let places = [Path::new(FOLDER).join(name), file.with_file_name(name)];
        if let Some(included) = places.iter().find(|path| path.is_file())
            && is_excluded(included, excluded, depth + 1)?
        {
            return Ok(true);
        }
    }
    Ok(false)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_without_a_known_suite_is_in_main() {
        assert_eq!(path("select"), Path::new("main/select.test"));
        assert_eq!(path("mdev-1.2"), Path::new("main/mdev-1.2.test"));
        assert_eq!(path("vcol.delayed"), Path::new("suite/vcol/t/delayed.test"));
    }
}
