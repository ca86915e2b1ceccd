//! Three supervisors without a lab, for one cluster of another engine than MariaDB.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use anyhow::{Context as _, Result, ensure};
use quorate_api::client::Client;
use quorate_api::rest::StatusView;
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::process::{Process, port};

/// Their machine.
const HOST: &str = "127.0.0.100";
const SUPERVISORS: [&str; 3] = ["s1", "s2", "s3"];

/// Three supervisors and an optional router, which are killed on drop.
#[derive(Debug)]
pub struct Group {
    binary: PathBuf,
    folder: PathBuf,
    /// Each supervisor's addresses, as its configuration has them.
    peers: Vec<Value>,
    /// Supervisors first.
    processes: Vec<Process>,
}

/// A free one on their machine.
pub(crate) fn address() -> Result<String> {
    Ok(format!("{HOST}:{}", port(HOST)?))
}

impl Group {
    /// `clusters` gives the part of a supervisor's configuration that is named after the `engine`.
    pub(crate) fn start(binary: &Path, folder: &Path, engine: &str, clusters: impl Fn(&str) -> Value) -> Result<Self> {
        let peer = |id| {
            Ok(json!({"id": id, "raft": address()?, "link": address()?, "api": format!("https://{}", address()?)}))
        };
        let mut group = Self {
            binary: binary.to_owned(),
            folder: folder.to_owned(),
            peers: SUPERVISORS.into_iter().map(peer).collect::<Result<_>>()?,
            processes: Vec::new(),
        };
        group.issue_credentials()?;
        for (id, own) in SUPERVISORS.into_iter().zip(group.peers.clone()) {
            let api = own["api"].as_str().and_then(|api| api.strip_prefix("https://"));
            let config = json!({
                "id": id, "peers": group.peers, "data_dir": folder.join(id), "tls": group.tls(id),
                "listen": {"raft": own["raft"], "link": own["link"], "api": api}, "tokens_file": folder.join("tokens.json"),
                "raft_profile": "tolerant",
                "tier": "main",
                engine: clusters(id),
            });
            group.run("supervise", id, &config)?;
        }
        Ok(group)
    }

    /// Starts a router with this part of its configuration for the `engine`.
    pub(crate) fn route(&mut self, engine: &str, side: &Value) -> Result<()> {
        let links = SUPERVISORS
            .iter()
            .zip(&self.peers)
            .map(|(id, peer)| ((*id).to_owned(), peer["link"].clone()));
        let config = json!({
            "router": "r1", "cluster": "main", "supervisors": Value::Object(links.collect()), "tls": self.tls("r1"),
            "mariadb": false, "state_file": self.folder.join("routes.json"),
            engine: side,
        });
        self.run("route", "r1", &config)
    }

    fn issue_credentials(&self) -> Result<()> {
        issue_certificates(&self.binary, &self.folder)?;
        let token = Command::new(&self.binary)
            .args(["--json", "token", "new", "--name", "test", "--role", "admin"])
            .output()?;
        let token: Value = serde_json::from_str(&succeeded(token)?)?;
        fs::write(self.folder.join("token"), token["token"].as_str().context("no token")?)?;
        Ok(fs::write(
            self.folder.join("tokens.json"),
            json!([token["record"]]).to_string(),
        )?)
    }

    fn tls(&self, id: &str) -> Value {
        let file = |name: &str| self.folder.join("pki").join(name);
        json!({"ca": file("ca.crt"), "cert": file(&format!("{id}.crt")), "key": file(&format!("{id}.key"))})
    }

    fn run(&mut self, role: &str, id: &str, config: &Value) -> Result<()> {
        let file = self.folder.join(format!("{id}.yaml"));
        fs::write(&file, config.to_string())?;
        self.processes.push(self.spawn(role, id)?);
        Ok(())
    }

    fn spawn(&self, role: &str, id: &str) -> Result<Process> {
        let file = self.folder.join(format!("{id}.yaml"));
        let command = [self.binary.as_path(), role.as_ref(), "--config".as_ref(), &file];
        Process::start(command, &file.with_extension("log"))
    }

    /// Kills all supervisors, and starts them again.
    ///
    /// # Errors
    /// If one cannot be started.
    pub fn restart(&mut self) -> Result<()> {
        self.processes.drain(..SUPERVISORS.len());
        for (nth, id) in SUPERVISORS.into_iter().enumerate() {
            self.processes.insert(nth, self.spawn("supervise", id)?);
        }
        Ok(())
    }

    /// Kills the router, and starts it again with these `NAME=value` in its environment.
    pub(crate) fn restart_router(&mut self, environment: &[String]) -> Result<()> {
        self.processes.truncate(SUPERVISORS.len());
        let file = self.folder.join("r1.yaml");
        let command = std::iter::once("env").chain(environment.iter().map(String::as_str));
        let program = [self.binary.as_path(), "route".as_ref(), "--config".as_ref(), &file];
        let command = command.map(Path::new).chain(program);
        self.processes
            .push(Process::start(command, &file.with_extension("log"))?);
        Ok(())
    }

    /// Kills one supervisor, calls `meanwhile` with its data directory, and starts it again.
    ///
    /// # Errors
    /// If `meanwhile` fails, or the supervisor cannot be started.
    pub fn restart_one(&mut self, nth: usize, meanwhile: impl FnOnce(&Path) -> Result<()>) -> Result<()> {
        drop(self.processes.remove(nth));
        meanwhile(&self.folder.join(SUPERVISORS[nth]))?;
        self.processes.insert(nth, self.spawn("supervise", SUPERVISORS[nth])?);
        Ok(())
    }

    /// An admin's client of the REST API.
    ///
    /// # Errors
    /// If the credentials cannot be read.
    pub fn client(&self) -> Result<Client> {
        let apis = self.peers.iter().filter_map(|peer| peer["api"].as_str());
        let token = fs::read_to_string(self.folder.join("token"))?;
        let ca = fs::read(self.folder.join("pki/ca.crt"))?;
        Ok(Client::new(apis.map(str::to_owned).collect(), token, &ca)?)
    }

    /// Runs the program with these arguments, pointed at the supervisors.
    ///
    /// # Errors
    /// If it cannot be started.
    pub fn quorate(&self, words: &str) -> Result<Output> {
        let apis: Vec<&str> = self.peers.iter().filter_map(|peer| peer["api"].as_str()).collect();
        let mut command = Command::new(&self.binary);
        command
            .env("QUORATE_API", apis.join(","))
            .env("QUORATE_TOKEN_FILE", self.folder.join("token"));
        Ok(command
            .env("QUORATE_CA", self.folder.join("pki/ca.crt"))
            .args(words.split(' '))
            .output()?)
    }

    /// Runs the program as [`Self::quorate`] does, and returns its stdout and stderr whatever its exit status.
    ///
    /// # Errors
    /// If it cannot be started.
    pub fn output_of(&self, words: &str) -> Result<String> {
        let Output { stdout, stderr, .. } = self.quorate(words)?;
        Ok(String::from_utf8([stdout, stderr].concat())?)
    }

    /// Which supervisor leads, from 0, and what it sees.
    ///
    /// # Errors
    /// If none leads.
    pub fn status(&self) -> Result<(usize, StatusView)> {
        let status: StatusView = serde_json::from_slice(&self.quorate("--json status")?.stdout)?;
        let nth = SUPERVISORS
            .iter()
            .position(|id| status.from_leader && *id == status.answered_by);
        nth.zip(Some(status)).context("no supervisor leads")
    }

    /// Sends a supervisor a signal.
    ///
    /// # Errors
    /// If there is no such supervisor.
    pub fn signal(&self, nth: usize, signal: Signal) -> Result<()> {
        self.processes.get(nth).context("no such supervisor")?.signal(signal)
    }

    /// Whether each supervisor has joined the group. Before that two of them may be no quorum.
    pub(crate) fn is_formed(&self) -> Result<bool> {
        Ok(self.logged("formation status=Member")?.len() >= SUPERVISORS.len())
    }

    /// The lines with this text in the logs of all supervisors.
    ///
    /// # Errors
    /// If a log cannot be read.
    pub fn logged(&self, words: &str) -> Result<Vec<String>> {
        let mut lines = Vec::new();
        for id in SUPERVISORS {
            let log = fs::read_to_string(self.folder.join(format!("{id}.log")))?;
            lines.extend(log.lines().filter(|line| line.contains(words)).map(str::to_owned));
        }
        Ok(lines)
    }
}

/// Creates `folder/pki` unless it exists, with certificates for the supervisors, the router `r1`, and SeaweedFS's `w1`.
pub(crate) fn issue_certificates(binary: &Path, folder: &Path) -> Result<()> {
    if folder.join("pki").exists() {
        return Ok(());
    }
    let mut init = Command::new(binary);
    init.args(["pki", "init", "--cluster=main", "--router=r1", "--seaweedfs=w1"])
        .arg(folder.join("pki"));
    init.args(SUPERVISORS.map(|id| format!("--supervisor={id}={HOST}")));
    succeeded(init.output()?).map(drop)
}

/// What a program has printed, if it succeeded.
pub(crate) fn succeeded(output: Output) -> Result<String> {
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8(output.stdout)?)
}
