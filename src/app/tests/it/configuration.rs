//! Wrong configurations are refused with the line and the field.

use std::fs;
use std::path::Path;

use crate::{run, text};

pub(crate) const ROUTER: &str = "\
router: r1
cluster: lab
supervisors:
  s1: 127.0.0.1:7001
tls:
  ca: ca.crt
  cert: r1.crt
  key: r1.key
state_file: r1.routes
limits:
  hold_max: 10
";

pub(crate) const AGENT: &str = "\
node: m1
cluster: lab
supervisors:
  - address: 127.0.0.1:7001
door:
  listen: 127.0.0.1:0
relay:
  listen: 127.0.0.1:0
server:
  home: HOME
  server_id: 11
tls:
  ca: ca.crt
  cert: m1.crt
  key: m1.key
secrets_dir: secrets
";

pub(crate) const SUPERVISOR: &str = "\
id: s1
clusters:
  main:
    id: lab
    nodes:
      m1:
        door: 127.0.0.1:7301
peers:
  - id: s1
    raft: 127.0.0.1:7001
    link: 127.0.0.1:7002
    api: https://127.0.0.1:7003
listen:
  raft: 127.0.0.1:7001
  link: 127.0.0.1:7002
  api: 127.0.0.1:7003
data_dir: data
tls:
  ca: ca.crt
  cert: s1.crt
  key: s1.key
tokens_file: tokens.json
";

fn write_passwords(dir: &Path) {
    fs::create_dir(dir).unwrap();
    for account in ["agent", "replication", "admin", "app"] {
        fs::write(dir.join(account), "password\r\n").unwrap();
    }
}

/// Checks a configuration whose certificates are in `dir`.
pub(crate) fn check(dir: &Path, verb: &str, yaml: &str) -> (i32, String) {
    let path = dir.join("config.yaml");
    let pki = dir.join("pki");
    let yaml = ["  ca: ", "  cert: ", "  key: "]
        .iter()
        .fold(yaml.to_owned(), |yaml, field| {
            yaml.replace(field, &format!("{field}{}/", pki.display()))
        });
    let (secrets, tokens) = (dir.join("secrets"), dir.join("tokens.json"));
    let yaml = yaml
        .replace("secrets_dir: secrets", &format!("secrets_dir: {}", secrets.display()))
        .replace(
            "tokens_file: tokens.json",
            &format!("tokens_file: {}", tokens.display()),
        );
    fs::write(&path, yaml).unwrap();
    if !pki.exists() {
        write_passwords(&secrets);
        fs::write(&tokens, "[]").unwrap();
        let parts = ["--supervisor", "s1", "--agent", "m1", "--agent", "m2", "--router", "r1"];
        let init = ["pki", "init", text(&pki), "--cluster", "lab"];
        assert_eq!(run(&[&init[..], &parts[..]].concat()).0, 0);
    }
    let (code, _, err) = run(&[verb, "--config", text(&path), "--check-config"]);
    (code, err)
}

#[test]
fn valid_configurations_pass() {
    let dir = tempfile::tempdir().unwrap();
    for (verb, yaml) in [("route", ROUTER), ("agent", AGENT), ("supervise", SUPERVISOR)] {
        let (code, err) = check(dir.path(), verb, yaml);
        assert_eq!(code, 0, "{verb}: {err}");
    }
}

#[test]
fn the_deprecated_cluster_section_passes_with_a_warning() {
    let dir = tempfile::tempdir().unwrap();
    let (current, deprecated) = (
        "clusters:\n  main:\n    id: lab\n",
        "cluster:\n    id: lab\n    name: The Lab\n",
    );
    let (code, err) = check(dir.path(), "supervise", &SUPERVISOR.replace(current, deprecated));
    assert_eq!(code, 0, "{err}");
    assert!(err.contains("warning") && err.contains("`clusters.lab`"), "{err}");
    let (_, err) = check(dir.path(), "supervise", SUPERVISOR);
    assert!(!err.contains("warning"), "{err}");
}

#[test]
fn certificates_made_without_a_cluster_are_usable_and_come_with_a_warning() {
    let dir = tempfile::tempdir().unwrap();
    let pki = dir.path().join("pki");
    for args in [
        ["pki", "init", text(&pki), "--supervisor", "s1"],
        ["pki", "issue", text(&pki), "--agent", "m1"],
        ["pki", "issue", text(&pki), "--router", "r1"],
    ] {
        let (code, _, err) = run(&args);
        assert_eq!(code, 0, "{err}");
        assert!(err.contains("warning") && err.contains("--cluster"), "{err}");
    }
    write_passwords(&dir.path().join("secrets"));
    fs::write(dir.path().join("tokens.json"), "[]").unwrap();
    for (verb, yaml) in [("route", ROUTER), ("agent", AGENT), ("supervise", SUPERVISOR)] {
        let (code, err) = check(dir.path(), verb, yaml);
        assert_eq!(code, 0, "{verb}: {err}");
    }
}

/// The role's command, a valid configuration, the text to replace, its replacement, and the expected parts of the
/// error.
type Mistake = (
    &'static str,
    &'static str,
    &'static str,
    &'static str,
    &'static [&'static str],
);

const MISTAKES: &[Mistake] = &[
    (
        "route",
        ROUTER,
        "hold_max: 10",
        "hold_mux: 10",
        &["yaml:11:3", "limits", "hold_mux"],
    ),
    (
        "route",
        ROUTER,
        "hold_max: 10",
        "hold_max: many",
        &["yaml:11:13", "limits.hold_max"],
    ),
    (
        "route",
        ROUTER,
        "hold_max: 10",
        "hold_max: 0",
        &["yaml:11: limits.hold_max"],
    ),
    ("route", ROUTER, "state_file: r1.routes\n", "", &["state_file"]),
    (
        "agent",
        AGENT,
        "server_id: 11",
        "server_id: -1",
        &["yaml:11:14", "server.server_id"],
    ),
    (
        "agent",
        AGENT,
        "server_id: 11",
        "server_id: 0",
        &["yaml:11: server.server_id"],
    ),
    (
        "agent",
        AGENT,
        "  listen: 127.0.0.1:0\nserver",
        "  listen: 0.0.0.0:0\nserver",
        &["yaml:8: relay.listen"],
    ),
    (
        "agent",
        AGENT,
        "  - address: 127.0.0.1:7001",
        "  - adress: 127.0.0.1:7001",
        &["yaml:4", "adress"],
    ),
    (
        "supervise",
        SUPERVISOR,
        "  nodes:\n",
        "  knots:\n",
        &["yaml:5:5", "clusters.main", "knots"],
    ),
    (
        "supervise",
        SUPERVISOR,
        "id: s1\ncluster",
        "id: s9\ncluster",
        &["s9", "peers"],
    ),
    ("supervise", SUPERVISOR, "data_dir: data", "data_dir: [", &["yaml:1"]),
];

/// Files that would otherwise be refused only when the role starts, or later by its peers.
const WRONG_FILES: &[Mistake] = &[
    (
        "agent",
        AGENT,
        "key: m1.key",
        "key: gone.key",
        &["yaml:15: tls.key", "gone.key"],
    ),
    (
        "agent",
        AGENT,
        "secrets_dir: secrets",
        "secrets_dir: /nowhere",
        &["secrets_dir", "cannot read `/nowhere`"],
    ),
    (
        "supervise",
        SUPERVISOR,
        "tokens_file: tokens.json",
        "tokens_file: /nowhere",
        &["tokens_file", "cannot read `/nowhere`"],
    ),
    (
        "agent",
        AGENT,
        "key: m1.key",
        "key: m2.key",
        &["yaml:15: tls.key", "is not the key of the certificate"],
    ),
    (
        "agent",
        AGENT,
        "cert: m1.crt\n  key: m1.key",
        "cert: m2.crt\n  key: m2.key",
        &["yaml:14: tls.cert", "m2.agent.quorate, and this is m1.agent.quorate"],
    ),
    (
        "route",
        ROUTER,
        "cluster: lab",
        "cluster: prod",
        &["yaml:7: tls.cert", "for cluster `lab`, and this is cluster `prod`"],
    ),
    (
        "supervise",
        SUPERVISOR,
        "https://127.0.0.1:7003",
        "https://10.0.0.1:7003",
        &["tls.cert", "lacks the name `10.0.0.1`"],
    ),
    (
        "supervise",
        SUPERVISOR,
        "ca: ca.crt",
        "ca: other/ca.crt",
        &["tls.cert", "no authority in `tls.ca` has signed it"],
    ),
];

#[test]
fn unusable_files_are_named() {
    let dir = tempfile::tempdir().unwrap();
    assert_eq!(check(dir.path(), "agent", AGENT).0, 0);
    let other = dir.path().join("pki/other");
    assert_eq!(run(&["pki", "init", text(&other), "--cluster", "lab"]).0, 0);
    for (verb, yaml, from, to, expected) in WRONG_FILES.iter().copied() {
        assert!(yaml.contains(from));
        let (code, err) = check(dir.path(), verb, &yaml.replace(from, to));
        assert_eq!(code, 2, "{verb} {to}: {err}");
        for word in expected {
            assert!(err.contains(word), "{verb} {to}: `{word}` is missing in:\n{err}");
        }
    }
}

#[test]
fn mistakes_are_named_by_line_and_field() {
    let dir = tempfile::tempdir().unwrap();
    for (verb, yaml, from, to, expected) in MISTAKES.iter().copied() {
        assert!(yaml.contains(from));
        let (code, err) = check(dir.path(), verb, &yaml.replace(from, to));
        assert_eq!(code, 2, "{verb} {to}: {err}");
        for word in expected {
            assert!(err.contains(word), "{verb} {to}: `{word}` is missing in:\n{err}");
        }
        assert!(err.contains("hint:"), "{err}");
    }
}

#[test]
fn a_missing_or_huge_file_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("none.yaml");
    let (code, _, err) = run(&["agent", "--config", text(&path)]);
    assert_eq!(code, 2);
    assert!(err.contains("none.yaml") && err.contains("--config"), "{err}");
    let (code, err) = check(dir.path(), "agent", &"#".repeat(2 << 20));
    assert_eq!(code, 2);
    assert!(err.contains("bytes"), "{err}");
}

#[test]
fn a_wrong_log_filter_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("config.yaml");
    fs::write(&path, ROUTER).unwrap();
    let (code, _, err) = run(&["route", "--config", text(&path), "--log", "x=y=z"]);
    assert_eq!(code, 2, "{err}");
    assert!(err.contains("x=y=z"), "{err}");
}
