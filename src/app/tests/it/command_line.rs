//! Help, completions, exit codes, tokens and certificates.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use crate::{run, text};

#[test]
fn help_names_every_verb_and_exit_code() {
    let (code, help, _) = run(&["--help"]);
    assert_eq!(code, 0);
    for word in [
        "supervise",
        "agent",
        "route",
        "lab",
        "status",
        "explain",
        "switchover",
        "rebuild",
        "pause",
        "resume",
        "events",
        "epochs",
        "doctor",
        "pki",
        "token",
        "completions",
        "Exit codes:",
        "no supervisor could be reached",
    ] {
        assert!(help.contains(word), "`{word}` is missing in:\n{help}");
    }
    assert!(!help.contains("gen "), "the generator is hidden");
}

#[test]
fn missing_and_unknown_commands_are_usage_errors() {
    for args in [
        &[][..],
        &["promote"],
        &["status", "--jsn"],
        &["lab", "up", "--mariadb", "1"],
    ] {
        let (code, _, err) = run(args);
        assert_eq!(code, 2, "{args:?}: {err}");
        assert!(err.contains("Usage") || err.contains("--help"), "{args:?}: {err}");
    }
}

#[test]
fn the_version_names_the_commit() {
    let commit = option_env!("QUORATE_COMMIT").filter(|commit| !commit.is_empty());
    let commit = commit.unwrap_or("unknown commit");
    let (code, out, _) = run(&["--version"]);
    assert_eq!(code, 0);
    assert_eq!(out, format!("quorate {} ({commit})\n", env!("CARGO_PKG_VERSION")));
}

#[test]
fn completions_exist_for_every_shell() {
    for shell in ["bash", "zsh", "fish", "elvish", "powershell"] {
        let (code, script, _) = run(&["completions", shell]);
        assert_eq!(code, 0);
        assert!(script.contains("switchover"), "{shell}");
    }
}

#[test]
fn a_token_matches_its_record() {
    let (code, out, _) = run(&["token", "new", "--name", "ada", "--role", "operator", "--json"]);
    assert_eq!(code, 0);
    let made: serde_json::Value = serde_json::from_str(&out).unwrap();
    let token = made["token"].as_str().unwrap();
    assert_eq!(made["record"]["sha256"], quorate_api::rest::token_hash(token));
    assert_eq!(made["record"]["role"], "operator");
}

#[test]
fn certificates_are_private_and_an_authority_is_never_overwritten() {
    let dir = tempfile::tempdir().unwrap();
    let pki = dir.path().join("pki");
    let args = [
        "pki",
        "init",
        text(&pki),
        "--cluster",
        "prod",
        "--supervisor",
        "s1=10.0.0.1,s1.example.org",
        "--agent",
        "m1",
        "--router",
        "r1",
    ];
    let (code, out, err) = run(&args);
    assert_eq!(code, 0, "{err}");
    assert!(out.contains("m1.agent.quorate"), "{out}");
    for file in ["ca.key", "s1.key", "m1.key", "r1.key"] {
        let mode = fs::metadata(pki.join(file)).unwrap().permissions().mode() & 0o777;
        assert_eq!(mode, 0o600, "{file}");
    }
    let before = fs::read(pki.join("ca.crt")).unwrap();
    let (code, _, err) = run(&args);
    assert_eq!(code, 1, "{err}");
    assert!(err.contains("pki issue"), "{err}");
    assert_eq!(fs::read(pki.join("ca.crt")).unwrap(), before);
    let (code, _, err) = run(&["pki", "issue", text(&pki), "--cluster", "prod", "--agent", "m2"]);
    assert_eq!(code, 0, "{err}");
    assert!(pki.join("m2.crt").exists());
    let (code, _, err) = run(&["pki", "issue", text(&pki), "--cluster", "prod", "--agent", "m 3"]);
    assert_eq!(code, 2, "{err}");
}

#[test]
fn names_that_cannot_have_a_certificate_leave_no_authority_behind() {
    let dir = tempfile::tempdir().unwrap();
    let pki = dir.path().join("pki");
    let init = [
        "pki",
        "init",
        text(&pki),
        "--cluster",
        "prod",
        "--supervisor",
        "db1=10.0.0.1",
    ];
    for agent in ["db1", "../x"] {
        let (code, _, err) = run(&[&init[..], &["--agent", agent]].concat());
        assert!(code == 2 && err.contains(agent), "{code}: {err}");
        assert!(!pki.exists());
    }
    let (code, _, err) = run(&[&init[..], &["--agent", "m1"]].concat());
    assert_eq!(code, 0, "{err}");
}

#[test]
fn certificates_are_renewed_when_due_and_revoked_by_name() {
    let dir = tempfile::tempdir().unwrap();
    let pki = text(dir.path());
    let of_r1 = || fs::read(dir.path().join("r1.crt")).unwrap();
    let issue = [
        "pki",
        "init",
        pki,
        "--cluster",
        "prod",
        "--router",
        "r1",
        "--router",
        "r2=10.0.0.2",
    ];
    assert_eq!(run(&issue).0, 0);
    let first = of_r1();
    let (code, _, err) = run(&["pki", "renew", pki]);
    assert!(code == 0 && err.contains("r1.router.quorate: good until"), "{err}");
    assert_eq!(of_r1(), first);
    let (code, out, err) = run(&["pki", "renew", pki, "--all", "--days", "90"]);
    assert!(code == 0 && out.contains("r1.router.quorate"), "{out}{err}");
    assert_ne!(of_r1(), first);

    let (code, out, err) = run(&["pki", "revoke", pki, "--router", "r1", "--json"]);
    assert_eq!(code, 0, "{err}");
    let revoked: serde_json::Value = serde_json::from_str(&out).unwrap();
    assert_eq!(
        revoked["serials"].as_array().unwrap().len(),
        2,
        "the old one too: {out}"
    );
    assert!(dir.path().join("ca.crl").exists());
    let (_, out, err) = run(&["pki", "renew", pki, "--all"]);
    assert!(
        err.contains("r1.router.quorate: revoked") && !out.contains("r1.router"),
        "{out}{err}"
    );
    assert_eq!(run(&["pki", "revoke", pki, "--router", "r9"]).0, 2);
    assert_eq!(run(&["pki", "revoke", pki]).0, 2);
}

#[test]
fn errors_are_json_with_the_json_flag() {
    let (code, _, err) = run(&["status", "--json"]);
    assert_eq!(code, 2);
    let error: serde_json::Value = serde_json::from_str(&err).unwrap();
    assert!(error["hints"][0].as_str().unwrap().contains("QUORATE_LAB"), "{error}");
}

/// The Debian package's systemd units name only roles that this program has.
#[test]
fn the_units_for_systemd_start_roles_that_exist() {
    let units = concat!(env!("CARGO_MANIFEST_DIR"), "/../../manifests/systemd");
    let mut started = 0;
    for unit in fs::read_dir(units).unwrap() {
        let unit = fs::read_to_string(unit.unwrap().path()).unwrap();
        let command = unit
            .lines()
            .find_map(|line| line.strip_prefix("ExecStart=/usr/bin/quorate "));
        let file = tempfile::tempdir().unwrap().path().join("none.yaml");
        let words: Vec<&str> = command.unwrap().split(' ').collect();
        let (last, words) = words.split_last().unwrap();
        assert!(unit.contains(&format!("ConditionPathExists={last}")), "{unit}");
        let mut args = words.to_vec();
        args.extend([file.to_str().unwrap(), "--check-config"]);
        let (code, _, err) = run(&args);
        assert!(code == 2 && err.contains("none.yaml"), "{args:?}: {err}");
        started += 1;
    }
    assert_eq!(started, 4);
}

#[test]
fn every_linked_role_refuses_an_invalid_host_and_accepts_an_empty_one() {
    let stderr = |line: &str, host: &str| {
        let mut command = crate::quorate();
        let output = command
            .args(line.split(' '))
            .env("QUORATE_HOST", host)
            .output()
            .unwrap();
        assert_eq!(output.status.code(), Some(2), "{line}: {output:?}");
        String::from_utf8(output.stderr).unwrap()
    };
    let limit = "expected 1 to 253 letters";
    for role in ["supervise", "agent", "route", "backup serve"] {
        let line = format!("{role} --config missing.yaml");
        assert!(stderr(&line, "db 1").contains(limit), "{role}");
        assert!(stderr(&line, "").contains("missing.yaml"), "{role}");
        assert!(
            stderr(&format!("{line} --host db1"), "db 1").contains("missing.yaml"),
            "{role}"
        );
    }
    for line in ["redis serve -- false", "storage serve -- false volume"] {
        let error = stderr(line, "db 1");
        assert!(
            error.contains("QUORATE_HOST is invalid") && error.contains(limit),
            "{error}"
        );
    }
}
