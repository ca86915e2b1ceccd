//! A lab with a model registry and Tritons, and small models for it.

use std::fs;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use quorate_chaos::lab::{Lab, binary};
use quorate_chaos::setup::set_up_test;
use serde_json::Value;

/// The limit of every wait; generous, because the machine may be saturated.
pub(crate) const LIMIT: Duration = Duration::from_secs(90);
/// Lines of each log that a failed test prints.
const TAIL_LINES: usize = 40;

const CONFIG: &str = r#"backend: "python"
max_batch_size: 0
input [{name: "IN" data_type: TYPE_FP32 dims: [4]}]
output [{name: "OUT" data_type: TYPE_FP32 dims: [4]}]
instance_group [{kind: KIND_CPU}]
"#;
const MODEL: &str = r#"import os
import triton_python_backend_utils as pb

class TritonPythonModel:
    def execute(self, requests):
        inputs = [pb.get_input_tensor_by_name(request, "IN").as_numpy() for request in requests]
        return [pb.InferenceResponse([pb.Tensor("OUT", EXPRESSION)]) for x in inputs]
"#;

static ONE_AT_A_TIME: Mutex<()> = Mutex::new(());

/// A running lab. If the test panics, it prints the logs of the platform's processes.
pub(crate) struct Platform {
    pub(crate) lab: Lab,
    _turn: MutexGuard<'static, ()>,
}

impl Platform {
    /// Runs `quorate lab up` with these arguments, and with these variables for every process.
    pub(crate) fn up(arguments: &[&str], environment: &[(&str, &str)]) -> Self {
        Self::up_with(&binary().unwrap(), arguments, environment)
    }

    /// The same with another build.
    pub(crate) fn up_with(program: &Path, arguments: &[&str], environment: &[(&str, &str)]) -> Self {
        let turn = ONE_AT_A_TIME.lock().unwrap_or_else(PoisonError::into_inner);
        let lab = set_up_test(|| Lab::up_where(program, arguments, environment)).unwrap();
        Self { lab, _turn: turn }
    }

    /// Runs a command that must succeed, and returns its standard output.
    #[track_caller]
    pub(crate) fn must(&self, arguments: &[&str]) -> String {
        self.lab.must(arguments).unwrap()
    }

    /// Runs a command that must fail, and returns all its output.
    #[track_caller]
    pub(crate) fn fails(&self, arguments: &[&str]) -> String {
        let output = self.lab.run(arguments).unwrap();
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        assert!(!output.status.success(), "{arguments:?} succeeded: {text}");
        text
    }

    /// The entry of `registry`, a Triton or a syncer in `lab.json`.
    pub(crate) fn process(&self, id: &str) -> Value {
        let inventory = self.inventory();
        let all = inventory["platform"].as_array().unwrap();
        all.iter().find(|it| it["id"] == id).unwrap().clone()
    }

    /// The base URL of such a process.
    pub(crate) fn url(&self, id: &str) -> String {
        self.process(id)["url"].as_str().unwrap().to_owned()
    }

    /// The base URL of the inference route.
    pub(crate) fn route(&self) -> String {
        format!(
            "http://{}",
            self.inventory()["routers"][0]["inference_http"].as_str().unwrap()
        )
    }

    fn inventory(&self) -> Value {
        serde_json::from_slice(&fs::read(self.lab.dir().join("lab.json")).unwrap()).unwrap()
    }

    /// Writes a model directory beside the lab; see [`write_model`].
    pub(crate) fn model(&self, folder: &str, expression: &str) -> PathBuf {
        let dir = self.lab.dir().with_file_name(folder);
        write_model(&dir, expression);
        dir
    }

    /// Pushes a directory as the next version of a model.
    #[track_caller]
    pub(crate) fn push(&self, name: &str, dir: &Path) -> String {
        self.must(&["model", "push", name, dir.to_str().unwrap()])
    }
}

impl Drop for Platform {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            return;
        }
        for id in ["runner", "r1", "registry", "t1", "sync1", "t2", "sync2"] {
            if let Ok(log) = fs::read(self.lab.dir().join(format!("log/{id}.log"))) {
                let log = String::from_utf8_lossy(&log);
                let lines = Vec::from_iter(log.lines());
                let tail = lines[lines.len().saturating_sub(TAIL_LINES)..].join("\n");
                let _ = writeln!(std::io::stderr(), "--- {id}\n{tail}");
            }
        }
    }
}

/// Writes a model directory. `expression` is Python, and computes the output `OUT` from the input `IN`, which it calls `x`.
pub(crate) fn write_model(dir: &Path, expression: &str) {
    fs::create_dir_all(dir.join("1")).unwrap();
    fs::write(dir.join("config.pbtxt"), CONFIG).unwrap();
    fs::write(dir.join("1/model.py"), MODEL.replace("EXPRESSION", expression)).unwrap();
}

/// An HTTP client for the lab's plain listeners.
pub(crate) fn http() -> reqwest::Client {
    let _already_installed = rustls::crypto::aws_lc_rs::default_provider().install_default();
    let builder = reqwest::Client::builder().no_proxy().tls_certs_only([]);
    builder.timeout(LIMIT).build().unwrap()
}
