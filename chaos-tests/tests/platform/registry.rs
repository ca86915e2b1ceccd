//! The model registry on MariaDB and SeaweedFS, without Triton.

mod fixture;

use std::path::Path;

use reqwest::Method;
use serde_json::{Value, json};

use fixture::{CHUNK, Registry};

/// Scenario: pushes meet bad input, corrupt objects, a restored database, prunes, a killed client, a killed registry and a MariaDB
/// failover. Every listed version downloads intact, and no number is used twice.
#[tokio::test(flavor = "multi_thread")]
async fn versions_stay_whole_and_numbers_unique() {
    let registry = Registry::up();
    pushes_are_idempotent_and_share_chunks(&registry);
    roles_are_enforced(&registry).await;
    bad_requests_leave_no_version(&registry).await;
    a_push_repairs_corrupt_and_lost_chunks(&registry).await;
    a_repeated_change_applies_once(&registry).await;
    prune_deletes_only_what_is_unused(&registry).await;
    a_database_restore_frees_no_number(&registry).await;
    concurrent_pushes_survive_prunes(&registry);
    a_push_resumes_and_survives_a_failover(&registry).await;
}

fn pushes_are_idempotent_and_share_chunks(registry: &Registry) {
    let (first, second) = (registry.directory("first", [1]), registry.directory("second", [1, 1]));
    assert_eq!(registry.model(&["push", "m", &first])["created"], true);
    assert_eq!(
        registry.model(&["push", "m", &second])["uploaded_bytes"],
        "second".len()
    );
    let again = registry.model(&["push", "m", &first]);
    assert!(
        again["version"] == 1 && again["created"] == false && again["uploaded_bytes"] == 0,
        "{again}"
    );
    let refusal = registry
        .platform
        .fails(&["model", "push", "m", &second, "--version", "1"]);
    assert!(refusal.contains("not available"), "{refusal}");
    assert_eq!(registry.versions("m"), [1, 2]);
    registry.assert_stored("m", "1", &first);
    registry.assert_stored("m", "2", &second);
}

async fn roles_are_enforced(registry: &Registry) {
    for (secret, request, expected) in [
        ("app", "GET status", 401),
        ("token-viewer", "GET status", 200),
        ("token-viewer", "GET chunks/0", 403),
        ("token-viewer", "PUT pools/p/pods/t", 403),
        ("token-syncer", "PUT chunks/0", 403),
        ("token-syncer", "POST chunks/missing", 403),
        ("token-syncer", "POST models/m/versions", 403),
        ("token-syncer", "POST pools/p/models/m", 403),
        ("token-syncer", "POST prune", 403),
    ] {
        assert_eq!(
            registry.call(secret, request, &json!({})).await.0,
            expected,
            "{secret}: {request}"
        );
    }
}

async fn bad_requests_leave_no_version(registry: &Registry) {
    let (_, manifest) = registry.call("token", "GET models/m/versions/1", &Value::Null).await;
    let changed = |pointer: &str, value: Value| {
        let mut manifest = manifest.clone();
        *manifest.pointer_mut(pointer).unwrap() = value;
        json!({"manifest": manifest})
    };
    let (commit, unknown) = ("POST models/m/versions", "0".repeat(64));
    let upload = format!("PUT chunks/{unknown}");
    for (request, body, words) in [
        (upload.as_str(), json!("other content"), "corrupt"),
        (
            commit,
            changed("/files/0/path", json!("../outside")),
            "inside the model directory",
        ),
        (commit, changed("/files/1/path", json!("1/other.py")), "needs model.py"),
        (commit, changed("/files/1/chunks/0", json!(unknown)), "all chunks"),
        (commit, changed("/files/1/size", json!(1)), "all chunks"),
        (
            "POST models/a%2Fb/versions",
            json!({"manifest": manifest}),
            "model name",
        ),
        ("GET models/m/versions/latest", Value::Null, "latest"),
        (
            "POST pools/p/models/m",
            json!({"action": "deploy", "version": 9}),
            "no version 9",
        ),
        ("POST prune", json!({"keep": 0, "dryrun": true}), "dryrun"),
    ] {
        let (status, error) = registry.call("token", request, &body).await;
        assert!(
            (400..500).contains(&status) && error["message"].as_str().unwrap().contains(words),
            "{request}: {error}"
        );
    }
    assert_eq!(registry.versions("m"), [1, 2]);
}

async fn a_push_repairs_corrupt_and_lost_chunks(registry: &Registry) {
    let dir = registry.directory("third", []);
    assert_eq!(registry.model(&["push", "m", &dir])["version"], 3);
    registry
        .bucket
        .put(&registry.key_of("third").await, b"THIRD".to_vec())
        .await
        .unwrap();
    let copy = format!("{dir}-copy");
    let failure = registry.platform.fails(&["model", "pull", "m", "3", &copy]);
    assert!(failure.contains("corrupt") && !Path::new(&copy).exists(), "{failure}");
    assert_eq!(registry.model(&["push", "m", &dir])["uploaded_bytes"], 5);
    registry
        .bucket
        .send(Method::DELETE, &registry.key_of("third").await)
        .await
        .unwrap();
    assert_eq!(registry.model(&["push", "m", &dir])["uploaded_bytes"], 5);
    registry.assert_stored("m", "3", &dir);
}

async fn a_repeated_change_applies_once(registry: &Registry) {
    let cancel = json!({"action": "rollback", "request_id": "once"});
    for (version, candidate) in [("2", Value::Null), ("1", json!(1))] {
        registry.model(&["deploy", "m", version, "--no-wait"]);
        assert_eq!(
            registry.call("token", "POST pools/default/models/m", &cancel).await.0,
            200
        );
        assert_eq!(registry.model(&["status"])["deployments"][0]["candidate"], candidate);
    }
}

/// Version 1 is being rolled out, and shares a chunk with version 2.
async fn prune_deletes_only_what_is_unused(registry: &Registry) {
    let orphan = |unix_ms: u64| format!("v1/chunks/{}.{unix_ms}.0", "0".repeat(64));
    let (old, recent, foreign) = (orphan(1), orphan(u64::MAX), "v1/chunks/notes.txt".to_owned());
    for key in [&old, &recent, &foreign] {
        registry.bucket.put(key, vec![0]).await.unwrap();
    }
    let second = registry.key_of("second").await;
    registry.model(&["prune", "--keep", "9"]);
    assert!(registry.has_object(&old).await);
    let plan = registry.model(&["prune", "--keep", "1", "--orphans", "--dry-run"]);
    assert!(plan["bytes"] == "second".len() && plan["orphans"] == 1, "{plan}");
    assert_eq!(registry.model(&["prune", "--keep", "1", "--orphans"]), plan);
    assert_eq!(registry.versions("m"), [1, 3]);
    for (key, is_kept) in [(second, false), (old, false), (recent, true), (foreign, true)] {
        assert_eq!(registry.has_object(&key).await, is_kept, "{key}");
    }
    registry.assert_stored("m", "1", &registry.directory("first", [1]));
}

async fn a_database_restore_frees_no_number(registry: &Registry) {
    registry.sql("DELETE FROM registry_versions WHERE version > 1").await;
    registry
        .sql("DELETE FROM registry_version_chunks WHERE version > 1")
        .await;
    registry.sql("UPDATE registry_models SET last_version = 1").await;
    assert_eq!(
        registry.model(&["push", "m", &registry.directory("fourth", [])])["version"],
        4
    );
    // After a restore of the bucket too, only a pod knows the later numbers.
    let report = json!({"highest": {"m": 8}});
    assert_eq!(
        registry
            .call("token-syncer", "PUT pools/other/pods/t1", &report)
            .await
            .0,
        200
    );
    assert_eq!(
        registry.model(&["push", "m", &registry.directory("fifth", [])])["version"],
        9
    );
}

/// A prune deletes the model `churn`, whose chunks the pushes need.
fn concurrent_pushes_survive_prunes(registry: &Registry) {
    let lab = &registry.platform.lab;
    let dirs = ["a", "b", "c"].map(|folder| registry.directory(folder, [2]));
    registry.model(&["push", "churn", &dirs[0]]);
    let outputs = std::thread::scope(|scope| {
        let pushes = dirs
            .each_ref()
            .map(|dir| scope.spawn(move || lab.must(&["model", "--json", "push", "race", dir]).unwrap()));
        while pushes.iter().any(|push| !push.is_finished()) {
            registry.model(&["prune", "churn", "--keep", "0"]);
        }
        pushes.map(|push| push.join().unwrap())
    });
    assert_eq!(registry.versions("race").len(), 3);
    for (dir, output) in dirs.iter().zip(outputs) {
        let pushed: Value = serde_json::from_str(&output).unwrap();
        registry.assert_stored("race", &pushed["version"].to_string(), dir);
    }
}

async fn a_push_resumes_and_survives_a_failover(registry: &Registry) {
    let dir = registry.directory("large", 10..34);
    let primary = registry.platform.lab.status().unwrap().primary.unwrap();
    let mut push = registry.start_push("large", &dir).await;
    push.kill().unwrap();
    push.wait().unwrap();
    assert!(registry.versions("large").is_empty());

    let push = registry.start_push("large", &dir).await;
    registry.platform.must(&["lab", "kill", &primary]);
    registry.platform.must(&["lab", "kill", "registry"]);
    let output = push.wait_with_output().unwrap();
    assert!(output.status.success());
    let pushed: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert!(
        pushed["uploaded_bytes"].as_u64().unwrap() < 23 * CHUNK as u64,
        "{pushed}"
    );
    assert_eq!(registry.versions("large"), [1]);
    registry.assert_stored("large", "1", &dir);
}
