//! Models and backups that a release has stored, opened by this build.

use std::fs;
use std::os::unix::fs::symlink;

use quorate_chaos::lab::{Lab, binary, release};

use crate::harness::{Platform, write_model};
use crate::inference::wait_for_factor;

/// Scenario: a release deploys a model and backs the tier up. After an upgrade, the syncer loads that model without a registry, the
/// registry rolls out the next version, and a new tier is restored from the release's backup.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the binary of a release in QUORATE_RELEASE: `make test-upgrade` builds it and runs this"]
async fn models_and_backups_of_a_release_open_whole() {
    let (vault, current) = (tempfile::tempdir().unwrap(), binary().unwrap());
    let path = |name: &str| vault.path().join(name).display().to_string();
    let (repository, key) = (path("repository"), path("key"));
    let release = release().unwrap();
    Lab::join(&release, vault.path())
        .must(&["backup", "keygen", &key])
        .unwrap();
    let layout = ["--mariadb", "2", "--backup-key", &key, "--drill-interval", "0"];
    let arguments = [&layout[..], &["--triton", "1", "--backup", &repository]].concat();
    let platform = Platform::up_with(&release, &arguments, &[]);
    for (folder, expression) in [("v1", "x * 2"), ("v2", "x * 3")] {
        write_model(&vault.path().join(folder), expression);
        platform.push("scale", &vault.path().join(folder));
    }
    platform.must(&["model", "deploy", "scale", "1", "--timeout", "90"]);
    platform.must(&["backup", "create"]);

    let programs = platform.lab.dir().join("programs");
    fs::create_dir(&programs).unwrap();
    for id in ["registry", "sync1"] {
        symlink(&current, programs.join(id)).unwrap();
    }
    platform.must(&["lab", "freeze", "registry"]);
    platform.must(&["lab", "restart", "sync1"]);
    platform.must(&["lab", "restart", "t1"]);
    wait_for_factor(&platform.url("t1"), "scale", 2).await;
    platform.must(&["lab", "restart", "registry"]);
    platform
        .lab
        .await_output(&["model", "list"], "scale", crate::harness::LIMIT)
        .unwrap();
    platform.must(&["model", "deploy", "scale", "2", "--timeout", "90"]);
    wait_for_factor(&platform.url("t1"), "scale", 3).await;
    drop(platform);

    let restored = Platform::up(&[&layout[..], &["--registry", "--restore", &repository]].concat(), &[]);
    restored.must(&["model", "pull", "scale", "1", &path("pulled")]);
    for file in ["config.pbtxt", "1/model.py"] {
        let read = |folder: &str| fs::read(vault.path().join(folder).join(file)).unwrap();
        assert_eq!(read("pulled"), read("v1"), "{file}");
    }
}

/// Scenario: a release has rolled out two models together, and has accepted the next such rollout. After an upgrade that rollout
/// completes for both of its models, and a rollback of the earlier one takes both of its models back.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the binary of a release in QUORATE_RELEASE: `make test-upgrade` builds it and runs this"]
async fn grouped_rollouts_of_0_3_or_later_stay_together() {
    let platform = Platform::up_with(&release().unwrap(), &["--mariadb", "2", "--triton", "1"], &[]);
    for (folder, expression) in [("v1", "x * 2"), ("v2", "x * 3")] {
        let model = platform.model(folder, expression);
        for name in ["a", "b", "c", "d"] {
            platform.push(name, &model);
        }
    }
    let run = |words: &str| platform.must(&Vec::from_iter(words.split(' ')));
    run("model deploy a 1 b 1 --timeout 90");
    run("model deploy a 2 b 2 --timeout 90");
    run("lab freeze sync1");
    run("model deploy c 1 d 1 --no-wait");

    let programs = platform.lab.dir().join("programs");
    fs::create_dir(&programs).unwrap();
    for id in ["registry", "sync1"] {
        symlink(binary().unwrap(), programs.join(id)).unwrap();
        run(&format!("lab kill {id}"));
    }
    for (name, factor) in [("a", 3), ("b", 3), ("c", 2), ("d", 2)] {
        wait_for_factor(&platform.url("t1"), name, factor).await;
    }
    let rolled_back = run("model rollback a --timeout 90");
    assert!(rolled_back.contains("b version 1"), "{rolled_back}");
    for name in ["a", "b"] {
        wait_for_factor(&platform.url("t1"), name, 2).await;
    }
}
