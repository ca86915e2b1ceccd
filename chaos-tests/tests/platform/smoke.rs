//! The short rollout test of `make test`, and the platform's demo.

use std::fs;
use std::path::Path;
use std::process::Command;

use quorate_chaos::lab::binary;
use serde_json::{Value, json};

use crate::harness::{Platform, http, write_model};
use crate::inference::{Load, infer, wait_for_factor};

/// Adds a sample request that expects the model to multiply by `factor`.
fn expect_factor(model: &Path, factor: i64) {
    let expected = [1, 2, 3, 4].map(|x| x * factor);
    let samples = json!([{
        "inputs": [{"name": "IN", "datatype": "FP32", "shape": [4], "data": [1, 2, 3, 4]}],
        "outputs": [{"name": "OUT", "data": expected}],
    }]);
    fs::write(model.join("samples.json"), samples.to_string()).unwrap();
}

/// Scenario: under inference load, one Triton gets a good version, a version with wrong results, and a rollback. No request fails
/// or reaches the wrong version. Triton then restarts while the registry is frozen, and serves the model again.
#[tokio::test(flavor = "multi_thread")]
async fn rollouts_on_one_triton_fail_no_request() {
    let platform = Platform::up(&["--triton", "1", "--mariadb", "2"], &[]);
    let url = platform.url("t1");
    for (folder, expression, expected) in [("v1", "x * 2", 2), ("v2", "x * 3", 3), ("v3", "x * 5", 4)] {
        let model = platform.model(folder, expression);
        expect_factor(&model, expected);
        platform.push("scale", &model);
    }
    let deploy = |version| ["model", "deploy", "scale", version, "--timeout", "90"];
    platform.must(&deploy("1"));

    let load = Load::start(&url, "scale").await;
    platform.must(&deploy("2"));
    let failure = platform.fails(&deploy("3"));
    assert!(failure.contains("sample"), "{failure}");
    assert_eq!(infer(&http(), &url, "scale").await.unwrap(), 3);
    platform.must(&["model", "rollback", "scale", "--timeout", "90"]);
    let responses = load.finish().await;
    assert!(responses.failures.is_empty(), "{responses:?}");
    assert_eq!(responses.factors, [2, 3, 2]);

    platform.must(&["lab", "freeze", "registry"]);
    platform.must(&["lab", "restart", "t1"]);
    wait_for_factor(&url, "scale", 2).await;
}

/// Scenario: a user runs the platform's demo with three model directories, the last of them broken.
#[test]
fn the_demo_accounts_for_every_inference_and_write() {
    let folder = tempfile::tempdir().unwrap();
    let mut demo = Command::new(binary().unwrap());
    demo.args(["--json", "lab", "demo", "--once", "--dir"])
        .arg(folder.path().join("lab"));
    // The demo must ignore the user's own registry.
    demo.env("QUORATE_REGISTRY", "not a URL");
    for (flag, factor, expected) in [("--model", 2, 2), ("--model", 3, 3), ("--broken-model", 5, 4)] {
        let model = folder.path().join(format!("times {factor}"));
        write_model(&model, &format!("x * {factor}"));
        expect_factor(&model, expected);
        demo.arg(flag).arg(model);
    }
    let output = demo.output().unwrap();
    assert!(output.status.success(), "{output:?}");
    let report: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(report["mariadb"]["lost"], json!([]));
    assert_eq!(report["rolled_back"], 3);
    assert!(
        report["route"]["served"]["2"].as_u64() > report["route"]["failed"].as_u64(),
        "{report}"
    );
    for triton in [&report["inferences"][0], &report["inferences"][1]] {
        assert_eq!(triton["failed"], 0, "{report}");
        assert_eq!(Vec::from_iter(triton["served"].as_object().unwrap().keys()), ["1", "2"]);
    }
}

#[test]
fn bad_options_are_refused_before_anything_is_created() {
    let folder = tempfile::tempdir().unwrap();
    for (arguments, expected) in [
        ("up --triton 1 --mariadb 0", "the model registry needs MariaDB"),
        ("up --triton 5", "0..=4"),
        ("demo --model missing", "missing/samples.json"),
    ] {
        let mut command = Command::new(binary().unwrap());
        command.args(["lab", "--dir", "lab"]).args(arguments.split(' '));
        let output = command.current_dir(&folder).output().unwrap();
        assert_eq!(output.status.code(), Some(2), "{output:?}");
        assert!(String::from_utf8_lossy(&output.stderr).contains(expected), "{output:?}");
        assert!(!folder.path().join("lab").exists());
    }
}
