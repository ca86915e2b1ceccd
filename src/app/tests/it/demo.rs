//! `lab demo` on real servers, with and without SeaweedFS.

use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{env, fs};

use serde_json::Value;
use tempfile::TempDir;

use crate::lab::Lab;
use crate::{quorate, text};

const DEMO_TIMEOUT: Duration = Duration::from_secs(300);

/// Runs the demo with `home` as HOME and no `weed` on PATH; returns stdout and stderr.
fn demo(home: &Path, flags: &[&str]) -> (String, String) {
    let path = env::var_os("PATH").unwrap();
    let (with_weed, mut path): (Vec<_>, Vec<_>) = env::split_paths(&path).partition(|dir| dir.join("weed").exists());
    let others = home.join("other-programs");
    fs::create_dir(&others).unwrap();
    for entry in with_weed.iter().flat_map(|dir| fs::read_dir(dir).unwrap().flatten()) {
        let link = others.join(entry.file_name());
        if entry.file_name() != "weed" && !link.is_symlink() {
            symlink(entry.path(), link).unwrap();
        }
    }
    path.push(others);

    let lab = Lab::new();
    let output = quorate()
        .args(["--lab", text(&lab.path()), "lab", "demo", "--once"])
        .args(flags)
        .env("HOME", home)
        .env("PATH", env::join_paths(path).unwrap())
        .timeout(DEMO_TIMEOUT)
        .output()
        .unwrap();
    let [out, err] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
    assert!(output.status.success(), "{}\n{out}{err}", output.status);
    (out, err)
}

fn weed() -> PathBuf {
    let path = env::var_os("PATH").unwrap();
    let dirs = env::split_paths(&path).chain(env::home_dir().map(|home| home.join(".local/bin")));
    let weed = dirs.map(|dir| dir.join("weed")).find(|file| file.is_file());
    weed.unwrap_or_else(|| panic!("`weed` is not installed: run scripts/setup.sh --dev"))
}

fn home_with_weed() -> TempDir {
    let home = tempfile::tempdir().unwrap();
    fs::create_dir_all(home.path().join(".local/bin")).unwrap();
    symlink(weed(), home.path().join(".local/bin/weed")).unwrap();
    home
}

/// The acknowledged and lost writes in an engine's row of the summary.
fn counts(out: &str, engine: &str) -> (u64, u64) {
    let row = out.lines().find(|line| line.starts_with(&format!("│ {engine} ")));
    let words = row.unwrap_or_else(|| panic!("no row for {engine}: {out}")).rsplit(' ');
    let mut numbers = words.filter_map(|word| word.parse().ok());
    let lost = numbers.next().unwrap();
    (numbers.next().unwrap(), lost)
}

/// The lost writes that no replica had confirmed. Only Redis has any.
fn lost_tail(out: &str, engine: &str) -> u64 {
    if engine != "Redis" {
        return 0;
    }
    let note = out.lines().find_map(|line| line.strip_suffix(" of them lost"));
    let number = note.and_then(|note| note.rsplit(' ').next()?.parse().ok());
    number.unwrap_or_else(|| panic!("no note on the asynchronous tail: {out}"))
}

#[test]
fn the_demo_fits_one_screen_and_proves_each_engine_with_many_writes() {
    let (out, err) = demo(home_with_weed().path(), &[]);
    let screen = err + &out;
    // `make` prints two lines before these, and without `--once` four follow.
    assert!(screen.lines().count() <= 24 - 6, "{screen}");
    assert!(screen.lines().all(|line| line.chars().count() <= 100), "{screen}");
    assert!(
        !screen.contains("UNAVAILABLE") && !screen.contains("not healthy"),
        "{screen}"
    );
    for engine in ["MariaDB", "Redis", "SeaweedFS"] {
        let (acknowledged, lost) = counts(&out, engine);
        assert!(acknowledged >= 100 && lost == lost_tail(&out, engine), "{screen}");
    }
}

#[test]
fn the_demo_loses_no_write_of_any_engine() {
    let (out, _) = demo(home_with_weed().path(), &["--json"]);
    let result: Value = serde_json::from_str(&out).unwrap();
    for engine in [&result, &result["redis"], &result["seaweedfs"]] {
        assert!(engine["killed"].is_string(), "{result:#}");
        assert!(engine["acknowledged"].as_u64() > Some(0), "{result:#}");
        assert!(engine["write_gap_ms"].is_u64(), "{result:#}");
    }
    assert!(result["host"].as_str().unwrap().starts_with("data"), "{result:#}");
    assert_ne!(result["primary"], result["killed"]);
    assert_eq!(result["lost"], serde_json::json!([]));
    assert_eq!(result["redis"]["lost"], 0);
    assert_eq!(result["seaweedfs"]["lost"], 0);
}

#[test]
fn without_weed_the_demo_reports_that_and_shows_two_engines() {
    let home = tempfile::tempdir().unwrap();
    let (out, err) = demo(home.path(), &["--verbose"]);
    assert!(err.contains("without SeaweedFS") && err.contains("make setup"), "{err}");
    assert!(
        out.contains("writes lost:          0") && counts(&out, "Redis").1 == lost_tail(&out, "Redis"),
        "{out}"
    );
    assert!(!out.contains("SeaweedFS"), "{out}");
}
