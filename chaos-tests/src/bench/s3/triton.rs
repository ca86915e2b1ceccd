//! NVIDIA Triton, whose models are in the store: does it keep them while the store is down, and start?

use std::fs;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use quorate_api::clock::Clock;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::bench::beside::Running;
use crate::bench::{Figure, Unit};
use crate::free_port;
use crate::lab::Lab;
use crate::s3::Client;

/// NVIDIA's own package; it has the real server, for CPUs. Its Python backend needs this numpy.
const PACKAGE: &str = "nvidia-pytriton==0.7.0";
const NUMPY: &str = "numpy<2";
/// The lab's router keeps copies of this bucket.
const BUCKET: &str = "models";
/// Triton gives up its models after 27 seconds without their store.
const AWAY: Duration = Duration::from_secs(60);
const INFER_EVERY: Duration = Duration::from_millis(250);
/// For a start.
const START_MAX: Duration = Duration::from_secs(40);

const CONFIG: &str = "name: \"echo\"\nbackend: \"python\"\nmax_batch_size: 0\ninput [{name: \"IN\" data_type: TYPE_FP32 dims: [4]}]\n\
    output [{name: \"OUT\" data_type: TYPE_FP32 dims: [4]}]\ninstance_group [{kind: KIND_CPU}]\n";
const MODEL: &str = "import triton_python_backend_utils as pb\nclass TritonPythonModel:\n    def execute(self, requests):\n        \
    return [pb.InferenceResponse([pb.Tensor('OUT', pb.get_input_tensor_by_name(r, 'IN').as_numpy() * 2)]) for r in requests]\n";

/// Where the program and its libraries are.
#[derive(Debug)]
struct Triton {
    folder: PathBuf,
    libraries: String,
    python: String,
}

/// Inferences through an outage of the whole store, and the start of a second server in its midst.
///
/// # Errors
/// If Triton cannot be had, or does not serve before the outage.
pub async fn triton(lab: &Lab, client: &Client, progress: impl Fn(&str)) -> Result<Vec<Figure>> {
    progress("installing NVIDIA Triton (55 MB) …");
    let triton = install().context("installing Triton")?;
    client.put("repository/echo/config.pbtxt", CONFIG.into()).await?;
    client.put("repository/echo/1/model.py", MODEL.into()).await?;
    let (_first, url) = triton.start(lab)?;
    ensure!(serves(&url).await, "Triton does not serve while the store is there");

    let away = Away::begin(lab)?;
    let (begun, mut failed, mut sent) = (Clock.now(), 0, 0);
    let inferring = async {
        while Clock.now().since(begun) < AWAY {
            sent += 1;
            failed += i32::from(!infers(&url).await);
            sleep(INFER_EVERY).await;
        }
    };
    let starting = async {
        sleep(AWAY / 2).await;
        let ((_second, url), begun) = (triton.start(lab)?, Clock.now());
        ensure!(serves(&url).await, "Triton does not start while the store is away");
        Ok(Clock.now().since(begun))
    };
    let started = tokio::join!(inferring, starting).1?;
    drop(away);
    progress(&format!(
        "  {sent} inferences while the store was away for {AWAY:?}, {failed} failed; a start took {started:.1?}"
    ));
    let failed = Figure::of(
        "Triton, store away for 60 s: failed inferences",
        Unit::Count,
        vec![f64::from(failed)],
        &[("max", 0.0)],
    );
    let started = Figure::of(
        "Triton, store away: start",
        Unit::Milliseconds,
        vec![started.as_secs_f64() * 1000.0],
        &[],
    );
    Ok(failed.into_iter().chain(started).collect())
}

fn output(command: &mut Command) -> Result<String> {
    let output = command.output().with_context(|| format!("running {command:?}"))?;
    ensure!(
        output.status.success(),
        "{command:?}: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

fn install() -> Result<Triton> {
    let home = std::env::home_dir().context("no home folder")?;
    let place = home.join(".cache/quorate-bench/triton");
    let python = place.join("bin/python");
    if !python.exists() {
        // The backend needs an older Python than the default, which this script finds or installs.
        output(&mut Command::new(concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../scripts/install-triton.sh"
        )))?;
        let older = home.join(".cache/quorate-triton/bin/python");
        output(Command::new(older).args(["-m", "venv"]).arg(&place))?;
    }
    let evaluate = |code: &str| output(Command::new(&python).args(["-c", code]));
    let site = PathBuf::from(evaluate("import sysconfig; print(sysconfig.get_paths()['purelib'])")?);
    let folder = site.join("pytriton/tritonserver");
    let backend = folder.join("backends/python");
    let pip = || {
        let mut pip = Command::new(&python);
        pip.args(["-m", "pip", "install", "--quiet", "--no-deps"]);
        pip
    };
    if !folder.exists() {
        output(pip().arg(PACKAGE))?;
    }
    if !backend.join("numpy").exists() {
        // The backend searches this directory, whichever Python it uses.
        output(pip().arg("--target").arg(&backend).arg(NUMPY))?;
    }
    let version = evaluate("import sys; print('%d.%d' % sys.version_info[:2])")?;
    let stub = "triton_python_backend_stub";
    fs::copy(
        folder.join("python_backend_stubs").join(version).join(stub),
        backend.join(stub),
    )?;
    for program in [backend.join(stub), folder.join("bin/tritonserver")] {
        output(Command::new("chmod").arg("+x").arg(program))?;
    }
    let own = evaluate("import sysconfig; print(sysconfig.get_config_var('LIBDIR'))")?;
    Ok(Triton {
        libraries: format!("{}:{own}", site.join("nvidia_pytriton.libs").display()),
        python: evaluate("import sys; print(sys.base_prefix)")?,
        folder,
    })
}

impl Triton {
    fn start(&self, lab: &Lab) -> Result<(Running, String)> {
        let info = lab.info()?;
        let app = &info.accounts["app"];
        let store = info.routers[0].s3.as_deref().context("the lab has no S3")?;
        let (http, grpc) = (free_port()?, free_port()?);
        let mut command = Command::new(self.folder.join("bin/tritonserver"));
        command
            .arg(format!("--model-repository=s3://{store}/{BUCKET}/repository"))
            .arg(format!(
                "--backend-directory={}",
                self.folder.join("backends").display()
            ))
            .args([
                "--model-control-mode=poll",
                "--repository-poll-secs=2",
                "--allow-metrics=false",
            ])
            .args([format!("--http-port={http}"), format!("--grpc-port={grpc}")])
            .env("LD_LIBRARY_PATH", &self.libraries)
            .env("PYTHONHOME", &self.python)
            .env("AWS_ACCESS_KEY_ID", &app.user)
            .env("AWS_SECRET_ACCESS_KEY", &app.password)
            .env("AWS_DEFAULT_REGION", "us-east-1")
            .env("AWS_EC2_METADATA_DISABLED", "true");
        let child: Child = command
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()?;
        Ok((Running(child), format!("http://127.0.0.1:{http}/v2/models/echo/infer")))
    }
}

async fn serves(url: &str) -> bool {
    let begun = Clock.now();
    while Clock.now().since(begun) < START_MAX {
        if infers(url).await {
            return true;
        }
        sleep(INFER_EVERY).await;
    }
    false
}

async fn infers(url: &str) -> bool {
    let question = json!({"inputs": [{"name": "IN", "shape": [4], "datatype": "FP32", "data": [1, 2, 3, 4]}]});
    let answer = reqwest::Client::new()
        .post(url)
        .json(&question)
        .timeout(Duration::from_secs(3))
        .send();
    let Ok(answer) = answer.await else { return false };
    let answer: Value = answer.json().await.unwrap_or_default();
    answer["outputs"][0]["data"] == json!([2.0, 4.0, 6.0, 8.0])
}

/// Every server of the store stands still until this is dropped.
#[derive(Debug)]
struct Away(Vec<Pid>);

impl Away {
    fn begin(lab: &Lab) -> Result<Self> {
        let all = lab.info()?.seaweedfs.context("no SeaweedFS")?;
        let servers = [all.masters, all.volumes, all.filers, all.gateways].concat();
        let agents = servers.iter().filter_map(|server| server.agent_pid);
        let own = servers.iter().filter_map(|server| server.pid);
        let away = Self(agents.chain(own).filter_map(Pid::from_raw).collect());
        away.0.iter().try_for_each(|pid| kill_process(*pid, Signal::STOP))?;
        Ok(away)
    }
}

impl Drop for Away {
    fn drop(&mut self) {
        for pid in &self.0 {
            let _it_may_have_ended = kill_process(*pid, Signal::CONT);
        }
    }
}
