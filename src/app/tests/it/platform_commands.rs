//! What `quorate platform` rejects before it contacts a cluster. The Kubernetes suite `platform` tests the rest.

use std::fs;

use crate::quorate;

/// Runs a command without `kubectl`, checks that it wrote nothing, and returns its exit code and standard error.
fn platform(settings: &str, command: &str, input: &str) -> (Option<i32>, String) {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("quorate.yaml"), settings).unwrap();
    let output = quorate()
        .arg("platform")
        .args(command.split(' '))
        .current_dir(dir.path())
        .env("PATH", dir.path())
        .write_stdin(input)
        .output()
        .unwrap();
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1, "{command}");
    (
        output.status.code(),
        String::from_utf8_lossy(&output.stderr).into_owned(),
    )
}

#[test]
fn deleting_data_needs_the_tiers_name() {
    for (options, input) in [("", ""), ("", "yes\n"), (" --confirm quorate", "prod\n")] {
        let (code, error) = platform("namespace: prod", &format!("uninstall . --delete-data{options}"), input);
        assert!(code == Some(4) && error.contains("nothing was deleted"), "{error}");
    }
    let (_, error) = platform("namespace: prod", "uninstall . --delete-data", "prod\r\n");
    assert!(error.contains("`kubectl` cannot be started"), "{error}");
}

#[test]
fn mistakes_are_reported_before_anything_is_written() {
    let nfs = "{seaweedfs: {}, platform: {addons: {nfs: {server: nas, path: /srv}}}}";
    for (settings, command, expected) in [
        ("{}", "install typo", "no quorate.yaml"),
        ("{}", "install . --skip image", "possible values"),
        (nfs, "install .", "without backup.claim"),
        ("{}", "backup .", "no `backup` section"),
        ("{}", "backup . --objects-only", "no backup key"),
        ("{}", "backup . --objects-only --output .", "already exists"),
        (
            "{}",
            "backup . --objects-only --backup-key quorate.yaml",
            "AGE-SECRET-KEY",
        ),
    ] {
        let (code, error) = platform(settings, command, "");
        assert!(code == Some(2) && error.contains(expected), "{command}: {error}");
    }
}
