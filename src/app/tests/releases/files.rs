//! Configs and state files of each release, loaded by this build.

use std::fs;
use std::path::Path;
use std::process::{Command, Output};

use quorate_api::pki::Authority;
use quorate_api::rest::{AccessRole, Tokens};
use quorate_api::tls::Role;
use quorate_mariadb::identity::Identity;
use serde_json::{Value, json};

use crate::{BINARY, RELEASES, fixture, read, read_json};

/// The directory of the lab that `scripts/record-release.sh` runs.
const RECORDED_LAB: &str = "/tmp/quorate-fixture";

fn quorate(dir: &Path, arguments: &[&str]) -> Output {
    let mut command = Command::new(BINARY);
    command.env_clear().current_dir(dir).args(arguments).output().unwrap()
}

/// Fails unless `loaded` has every value of `written`. New fields are allowed.
fn assert_contains(loaded: &Value, written: &Value, path: &str) {
    match written {
        Value::Object(fields) => {
            for (name, field) in fields {
                assert_contains(&loaded[name], field, &format!("{path}.{name}"));
            }
        }
        Value::Array(items) => {
            assert_eq!(loaded.as_array().map(Vec::len), Some(items.len()), "length of {path}");
            for (index, item) in items.iter().enumerate() {
                assert_contains(&loaded[index], item, &format!("{path}[{index}]"));
            }
        }
        _ => assert_eq!(loaded, written, "{path}"),
    }
}

/// The config as it is written, and as this build's type `T` understands it.
fn config<T: serde::de::DeserializeOwned + serde::Serialize>(commit: &str, id: &str) -> (Value, Value) {
    let text = read(commit, &format!("conf/{id}.yaml"));
    let loaded: T = serde_saphyr::from_str(&text).unwrap_or_else(|error| panic!("{commit}/conf/{id}.yaml: {error}"));
    (
        serde_saphyr::from_str(&text).unwrap(),
        serde_json::to_value(loaded).unwrap(),
    )
}

#[test]
fn configs_pass_check_config() {
    for commit in RELEASES {
        let dir = tempfile::tempdir().unwrap();
        let cluster = read_json(commit, "lab.json")["cluster"].as_str().unwrap().to_owned();
        let authority = Authority::create(&dir.path().join("pki"), &cluster).unwrap();
        let authority = authority.with_cluster(&cluster);
        fs::create_dir(dir.path().join("secrets")).unwrap();
        for account in ["agent", "replication", "admin", "app", "router"] {
            fs::write(dir.path().join("secrets").join(account), "password").unwrap();
        }
        fs::write(dir.path().join("secrets/tokens.json"), read(commit, "tokens.json")).unwrap();
        for (verb, role, id) in [
            ("supervise", Role::Supervisor, "s1"),
            ("agent", Role::Agent, "m1"),
            ("route", Role::Router, "r1"),
        ] {
            authority.issue(role, id, &["127.0.0.1".to_owned()]).unwrap();
            let text = read(commit, &format!("conf/{id}.yaml")).replace(RECORDED_LAB, dir.path().to_str().unwrap());
            fs::write(dir.path().join("config.yaml"), text).unwrap();
            let output = quorate(dir.path(), &[verb, "--config", "config.yaml", "--check-config"]);
            assert!(output.status.success(), "{commit}/conf/{id}.yaml: {output:?}");
        }
    }
}

#[test]
fn agent_and_router_configs_keep_every_value() {
    for commit in RELEASES {
        let (written, loaded) = config::<quorate_agent::Config>(commit, "m1");
        assert_eq!(loaded["node"], "m1");
        assert_contains(&loaded, &written, &format!("{commit} agent"));
        let (written, loaded) = config::<quorate_router::Config>(commit, "r1");
        assert_eq!(loaded["router"], "r1");
        assert_contains(&loaded, &written, &format!("{commit} router"));
    }
}

#[test]
fn supervisor_configs_keep_every_value() {
    for commit in RELEASES {
        let (written, loaded) = config::<quorate_supervisor::Config>(commit, "s1");
        let config: quorate_supervisor::Config = serde_json::from_value(loaded.clone()).unwrap();
        let declared = config
            .specs()
            .map(|spec| json!([spec.name, spec.cluster, spec.nodes.len()]));
        let expected = json!(["lab", read_json(commit, "lab.json")["cluster"], 3]);
        assert_eq!(declared.collect::<Vec<_>>(), [expected]);
        assert_contains(&loaded, &written, &format!("{commit} supervisor"));
    }
}

#[test]
fn kubernetes_settings_keep_every_value() {
    for commit in &RELEASES[1..] {
        let (dir, text) = (tempfile::tempdir().unwrap(), read(commit, "conf/quorate.yaml"));
        fs::write(dir.path().join("quorate.yaml"), &text).unwrap();
        let output = quorate(dir.path(), &["--json", "manifests", "."]);
        assert!(output.status.success(), "{output:?}");
        let written: Value = serde_saphyr::from_str(&text).unwrap();
        assert!(written["clusters"].is_object(), "{written}");
        assert_contains(&serde_json::from_slice(&output.stdout).unwrap(), &written, "settings");
    }
}

#[test]
fn host_settings_still_generate_hosts() {
    for commit in &RELEASES[2..] {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("hosts.yaml"), read(commit, "conf/hosts.yaml")).unwrap();
        let output = quorate(dir.path(), &["init", "."]);
        assert!(output.status.success(), "{output:?}");
        for host in ["db1", "db2", "db3", "app1"] {
            assert!(
                dir.path().join("hosts").join(host).join("install.sh").exists(),
                "{host}"
            );
        }
    }
}

#[test]
fn lab_status_reports_every_value_of_lab_json() {
    for commit in RELEASES {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("lab.json"), read(commit, "lab.json")).unwrap();
        let output = quorate(dir.path(), &["--json", "lab", "status", "--dir", "."]);
        // Degraded, because the recorded lab is not running.
        assert_eq!(output.status.code(), Some(5), "{commit}: {output:?}");
        let loaded: Value = serde_json::from_slice(&output.stdout).unwrap();
        assert_eq!(loaded["mariadb"][2]["id"], "m3");
        assert_contains(&loaded, &read_json(commit, "lab.json"), commit);
    }
}

#[test]
fn tokens_still_authenticate() {
    for commit in RELEASES {
        let tokens = Tokens::load(&fixture(commit, "tokens.json")).unwrap();
        let record = tokens.find(read(commit, "token").trim());
        assert_eq!(record.map(|record| record.role), Some(AccessRole::Admin), "{commit}");
    }
}

#[test]
fn a_data_directory_keeps_its_identity() {
    for commit in RELEASES {
        let identity = Identity::read(&fixture(commit, "agent")).unwrap().unwrap();
        let status = &read_json(commit, "raft-snapshot/status.json")["clusters"][0];
        assert_eq!(identity.cluster.as_str(), status["cluster"], "{commit}");
        assert_eq!(identity.node.as_str(), status["primary"], "{commit}");
        let written = read_json(commit, "agent/quorate-identity.json");
        assert_contains(&serde_json::to_value(identity).unwrap(), &written, commit);
    }
}
