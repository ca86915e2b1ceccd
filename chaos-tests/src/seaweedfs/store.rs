//! The cluster, and Quorate's reports about it.

use std::fs;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, ensure};
use quorate_api::rest::SeaweedfsStatus;
use quorate_model::seaweedfs::Topology;
use quorate_seaweedfs::{Client, Tls};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::runtime::Runtime;

use super::server::{Server, weed};
use crate::group::{Group, issue_certificates, succeeded};
use crate::wait::until;

/// What a cluster is made of.
#[derive(Debug, Clone, Copy)]
pub struct Layout<'a> {
    /// The rack of each volume server.
    pub racks: &'a [u8],
    /// How many masters.
    pub masters: usize,
    /// Whether it has a filer.
    pub filer: bool,
    /// Whether its servers have a `security.toml`.
    pub tls: bool,
    /// Further flags of the masters.
    pub master_flags: &'a [&'a str],
    /// Further flags of the volume servers.
    pub volume_flags: &'a [&'a str],
}

impl<'a> Layout<'a> {
    /// Volume servers in these racks, and one master.
    #[must_use]
    pub const fn of(racks: &'a [u8]) -> Self {
        Self {
            racks,
            masters: 1,
            filer: false,
            tls: false,
            master_flags: &[],
            volume_flags: &[],
        }
    }
}

/// A running cluster. Its processes are killed and its files deleted on drop.
#[derive(Debug)]
pub struct Store {
    /// Its masters.
    pub masters: Vec<Server>,
    /// Its volume servers.
    pub servers: Vec<Server>,
    /// Its filer.
    pub filer: Option<Server>,
    group: Option<Group>,
    binary: PathBuf,
    is_secure: bool,
    pub(super) http: reqwest::Client,
    runtime: Runtime,
    folder: TempDir,
}

impl Store {
    /// Starts the cluster, and waits until all volume servers have registered with the masters.
    pub fn up(binary: &Path, layout: &Layout<'_>) -> Result<Self> {
        // The HTTP client needs a crypto provider even without TLS.
        let _another_test_was_first = rustls::crypto::aws_lc_rs::default_provider().install_default();
        let folder = tempfile::Builder::new().prefix("quorate-weed-").tempdir()?;
        let make = |verb: &str, nth: usize| Server::new(verb, folder.path().join(format!("{verb}{nth}")));
        let mut store = Self {
            masters: (0..layout.masters)
                .map(|nth| make("master", nth))
                .collect::<Result<_>>()?,
            servers: (0..layout.racks.len())
                .map(|nth| make("volume", nth))
                .collect::<Result<_>>()?,
            filer: layout.filer.then(|| make("filer", 0)).transpose()?,
            group: None,
            binary: binary.to_owned(),
            is_secure: layout.tls,
            http: reqwest::Client::builder().pool_max_idle_per_host(0).build()?,
            runtime: tokio::runtime::Builder::new_multi_thread()
                .worker_threads(1)
                .enable_all()
                .build()?,
            folder,
        };
        store.configure(layout)?;
        store.masters.iter_mut().try_for_each(Server::start)?;
        let client = store.client();
        until("a leading master", || {
            Ok(store.run(client.poll_topology()).map(|_| true)?)
        })?;
        store
            .servers
            .iter_mut()
            .chain(&mut store.filer)
            .try_for_each(Server::start)?;
        store.await_registration()?;
        (0..store.servers.len()).try_for_each(|nth| store.serves(nth))?;
        if layout.filer {
            until("the filer", || Ok(store.run(client.filer_config()).map(|_| true)?))?;
        }
        Ok(store)
    }

    fn configure(&mut self, layout: &Layout<'_>) -> Result<()> {
        let masters = self.master_addresses().join(",");
        let peers = if layout.masters > 1 { &masters } else { "none" };
        let add = |server: &mut Server, flags: &str, further: &[&str]| {
            server
                .arguments
                .extend(flags.split(' ').chain(further.iter().copied()).map(str::to_owned));
        };
        for master in &mut self.masters {
            let flags = format!(
                "-mdir=. -peers={peers} -defaultReplication=010 -volumeSizeLimitMB=1024 -telemetry=false -electionTimeout=3s -resumeState=true"
            );
            add(master, &flags, layout.master_flags);
        }
        for (server, rack) in self.servers.iter_mut().zip(layout.racks) {
            // Without `readMode` a server that lacks a volume fetches the object elsewhere.
            add(
                server,
                &format!("-dir=. -mserver={masters} -rack=r{rack} -max=40 -readMode=local -minFreeSpace=0"),
                layout.volume_flags,
            );
        }
        self.filer
            .iter_mut()
            .for_each(|filer| add(filer, &format!("-master={masters}"), &[]));
        if layout.tls {
            issue_certificates(&self.binary, self.folder.path())?;
            let mut security = self.command("storage security --supervisor s1,s2,s3");
            let text = succeeded(security.arg(self.folder.path().join("pki")).arg("w1").output()?)?;
            for server in self.masters.iter().chain(&self.servers).chain(&self.filer) {
                fs::write(server.dir.join("security.toml"), &text)?;
            }
        }
        Ok(())
    }

    /// The first master, which is the only one unless the layout has more.
    #[must_use]
    pub fn master(&self) -> &Server {
        &self.masters[0]
    }

    /// [`Self::master`], to kill, start or reconfigure it.
    pub fn master_mut(&mut self) -> &mut Server {
        &mut self.masters[0]
    }

    /// The first volume server, for layouts that have only one.
    #[must_use]
    pub fn server(&self) -> &Server {
        &self.servers[0]
    }

    /// [`Self::server`], to reconfigure it.
    pub fn server_mut(&mut self) -> &mut Server {
        &mut self.servers[0]
    }

    fn master_addresses(&self) -> Vec<String> {
        self.masters.iter().map(Server::grpc_name).collect()
    }

    /// The files of a certificate: `s1` to `s3`, or the router's `r1`. None without TLS.
    #[must_use]
    pub fn certificate(&self, id: &str) -> Option<Tls> {
        let file = |name: String| self.folder.path().join("pki").join(name);
        self.is_secure.then(|| Tls {
            ca: file("ca.crt".to_owned()),
            cert: file(format!("{id}.crt")),
            key: file(format!("{id}.key")),
            name: Some("seaweedfs.quorate".to_owned()),
        })
    }

    /// A client with a supervisor's credentials.
    #[must_use]
    pub fn client(&self) -> Client {
        self.client_with(self.certificate("s1"))
    }

    /// A client with other TLS credentials.
    #[must_use]
    pub fn client_with(&self, tls: Option<Tls>) -> Client {
        Client::new(self.master_addresses(), tls)
    }

    /// Waits for a call.
    pub fn run<T>(&self, call: impl Future<Output = T>) -> T {
        self.runtime.block_on(call)
    }

    /// What the masters know.
    pub fn topology(&self) -> Result<Topology> {
        Ok(self.run(self.client().poll_topology())?)
    }

    /// Waits until the masters list exactly the running volume servers.
    pub fn await_registration(&self) -> Result<()> {
        let mut running: Vec<&String> = self
            .servers
            .iter()
            .filter(|it| it.runs())
            .map(|it| &it.address)
            .collect();
        running.sort_unstable();
        until("the volume servers that run", || {
            Ok(self.topology()?.servers.keys().eq(running.iter().copied()))
        })
    }

    /// Kills a volume server, and waits until the masters miss it.
    pub fn kill(&mut self, nth: usize) -> Result<()> {
        self.servers[nth].kill();
        self.await_registration()
    }

    /// Starts a volume server, and waits until the masters list it.
    pub fn start(&mut self, nth: usize) -> Result<()> {
        self.servers[nth].start()?;
        self.await_registration()?;
        self.serves(nth)
    }

    /// The masters list a server before its volumes, and before it listens.
    fn serves(&self, nth: usize) -> Result<()> {
        let address = &self.servers[nth].address;
        until("a server with its volumes", || {
            let (_, body) = self.request(reqwest::Method::GET, &format!("{address}/status"), Vec::new())?;
            let status: Value = serde_json::from_slice(&body)?;
            let own = status["Volumes"].as_array().map_or(0, Vec::len);
            Ok(self
                .topology()?
                .servers
                .get(address)
                .is_some_and(|it| it.volumes.len() == own))
        })
    }

    /// Starts three supervisors, with these settings for the cluster. Returns when the leading one has surveyed it.
    pub fn supervise(&mut self, settings: &Value) -> Result<()> {
        let clusters = |id: &str| {
            let mut own = settings.clone();
            own["masters"] = json!(self.master_addresses());
            if let Some(Tls { ca, cert, key, name }) = self.certificate(id) {
                own["tls"] = json!({"ca": ca, "cert": cert, "key": key, "name": name});
            }
            json!({"store": own})
        };
        let group = Group::start(&self.binary, self.folder.path(), "seaweedfs", clusters)?;
        until("a group of three", || group.is_formed())?;
        self.group = Some(group);
        until("a survey", || Ok(self.status()?.volumes.is_some()))
    }

    /// Kills all supervisors, and starts them again.
    pub fn restart_supervisors(&mut self) -> Result<()> {
        self.group.as_mut().context("no supervisors were started")?.restart()
    }

    /// Its supervisors, to restart one.
    pub fn group_mut(&mut self) -> Result<&mut Group> {
        self.group.as_mut().context("no supervisors were started")
    }

    /// Its supervisors.
    pub fn group(&self) -> Result<&Group> {
        self.group.as_ref().context("no supervisors were started")
    }

    /// What the leading supervisor sees.
    pub fn status(&self) -> Result<SeaweedfsStatus> {
        self.group()?
            .status()?
            .1
            .seaweedfs
            .pop()
            .context("the leader has not surveyed the cluster yet")
    }

    /// Waits until the leading supervisor reports a finding with this code.
    pub fn await_finding(&self, code: &str) -> Result<()> {
        until(code, || {
            Ok(self.status()?.findings.iter().any(|it| it.code.as_str() == code))
        })
    }

    /// The steps that supervisors have executed, as their logs have them.
    pub fn steps(&self) -> Result<Vec<String>> {
        self.group()?.logged("repaired SeaweedFS")
    }

    /// The program with these arguments, pointed at the masters.
    #[must_use]
    pub fn command(&self, words: &str) -> Command {
        let mut command = Command::new(&self.binary);
        command
            .args(words.split(' '))
            .env("QUORATE_SEAWEEDFS_MASTER", self.master_addresses().join(","));
        if let Some(Tls { ca, cert, key, name }) = self.certificate("s1") {
            let values = [
                ("CACERT", ca),
                ("CERT", cert),
                ("KEY", key),
                ("TLS_NAME", name.unwrap_or_default().into()),
            ];
            command.envs(values.map(|(name, value)| (format!("QUORATE_SEAWEEDFS_{name}"), value)));
        }
        command
    }

    /// The output of `quorate storage` with these arguments. It may report findings, but must not fail otherwise.
    pub fn storage(&self, words: &str) -> Result<String> {
        let output = self.command(&format!("storage {words}")).output()?;
        let printed = String::from_utf8([output.stderr, output.stdout].concat())?;
        ensure!(
            matches!(output.status.code(), Some(0 | 5)),
            "storage {words}: {printed}"
        );
        Ok(printed)
    }

    /// Runs commands of `weed shell` under its lock; what it prints.
    pub fn shell(&self, commands: &str) -> Result<String> {
        shell(&self.master_addresses(), &self.master().dir, commands)
    }
}

/// Executes commands in `weed shell`, under its lock, in the folder `dir`.
pub fn shell(masters: &[String], dir: &Path, commands: &str) -> Result<String> {
    let mut shell = Command::new(weed()?)
        .args(["shell", "-master", &masters.join(",")])
        .current_dir(dir)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()?;
    write!(shell.stdin.take().context("no input")?, "lock\n{commands}\nunlock\n")?;
    succeeded(shell.wait_with_output()?)
}
