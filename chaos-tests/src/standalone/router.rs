//! A router for Redis or S3 whose supervisors are not there.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result};
use quorate_api::pki::Authority;
use quorate_api::tls::Role;
use quorate_router::{Config, RedisSide, S3Side};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;
use tempfile::TempDir;

use super::{Connection, until};
use crate::bench::beside::Running;
use crate::free_port;

/// The router's process, killed on drop.
#[derive(Debug)]
pub struct Router {
    /// Address of the store listener.
    pub store: String,
    /// Address of the cache listener.
    pub cache: String,
    /// Its first reply: that to `DBSIZE`.
    pub keys_at_start: u64,
    admin: String,
    config: Config,
    running: Running,
    folder: TempDir,
}

impl Router {
    /// Starts `binary` in front of `nodes`, with the usual settings as `adjust` leaves them. Returns when it knows the cluster.
    ///
    /// # Errors
    /// If it does not start.
    pub fn start(binary: &Path, nodes: &[String], adjust: impl FnOnce(&mut RedisSide)) -> Result<Self> {
        let mut router = Self::launch(binary, |config, [store, cache]| {
            let mut side = serde_json::from_value(json!({"nodes": nodes, "listen": store, "cache": cache}))?;
            adjust(&mut side);
            config.redis.push(side);
            Ok(())
        })?;
        let serves = until("the router", || {
            router.keys_at_start = router.open()?.call("DBSIZE")?.parse()?;
            Ok(true)
        });
        serves.with_context(|| router.log().unwrap_or_default())?;
        Ok(router)
    }

    /// The same in front of S3 `gateways`, at the address `store`. Returns when it listens.
    ///
    /// # Errors
    /// If it does not start.
    pub fn start_s3(binary: &Path, gateways: Vec<String>, adjust: impl FnOnce(&mut S3Side)) -> Result<Self> {
        let router = Self::launch(binary, |config, [store, _]| {
            let mut side = S3Side::with_defaults(gateways, store.parse()?);
            adjust(&mut side);
            config.s3.push(side);
            Ok(())
        })?;
        until("the router", || router.open().map(|_| true)).with_context(|| router.log().unwrap_or_default())?;
        Ok(router)
    }

    /// `configure` gets the addresses `store` and `cache`.
    fn launch(binary: &Path, configure: impl FnOnce(&mut Config, [&str; 2]) -> Result<()>) -> Result<Self> {
        let folder = tempfile::Builder::new().prefix("quorate-router-").tempdir()?;
        let authority = Authority::create(&folder.path().join("pki"), "test")?.with_cluster("test");
        let address = || anyhow::Ok(format!("127.0.0.1:{}", free_port()?));
        let (store, cache, admin) = (address()?, address()?, address()?);
        let mut config: Config = serde_json::from_value(json!({
            "router": "r1",
            "cluster": "test",
            "supervisors": {"s1": "127.0.0.1:1"},
            "listen": {"rw": address()?, "ro": address()?, "tunnel": null, "admin": admin},
            "tls": authority.issue(Role::Router, "r1", &[])?,
            "state_file": folder.path().join("routes.json"),
            "limits": {"max_connections": 16_384},
        }))?;
        configure(&mut config, [&store, &cache])?;
        let file = folder.path().join("router.yaml");
        fs::write(&file, serde_json::to_vec(&config)?)?;
        let log = File::create(folder.path().join("log"))?;
        let mut command = Command::new("setpriv");
        command.args(["--pdeathsig", "KILL"]).arg(binary);
        command.args(["route", "--config"]).arg(file);
        command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
        Ok(Self {
            keys_at_start: 0,
            store,
            cache,
            admin,
            config,
            running: Running(command.spawn()?),
            folder,
        })
    }

    /// A client of the store listener.
    ///
    /// # Errors
    /// If the router does not listen.
    pub fn open(&self) -> Result<Connection> {
        Connection::open(&self.store)
    }

    /// Its process id.
    #[must_use]
    pub fn pid(&self) -> i32 {
        self.running.0.id().cast_signed()
    }

    /// A path in its folder.
    #[must_use]
    pub fn file(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// Replaces the configuration file and sends SIGHUP.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn change(&mut self, adjust: impl FnOnce(&mut RedisSide)) -> Result<()> {
        adjust(self.config.redis.first_mut().context("no `redis`")?);
        fs::write(self.file("next.yaml"), serde_json::to_vec(&self.config)?)?;
        fs::rename(self.file("next.yaml"), self.file("router.yaml"))?;
        Ok(kill_process(Pid::from_raw(self.pid()).context("no pid")?, Signal::HUP)?)
    }

    /// What it has logged.
    ///
    /// # Errors
    /// If the log cannot be read.
    pub fn log(&self) -> Result<String> {
        Ok(fs::read_to_string(self.file("log"))?)
    }

    /// The value of the metric `quorate_router_{name}`.
    ///
    /// # Errors
    /// If there is no such metric.
    pub fn metric(&self, name: &str) -> Result<u64> {
        use std::io::{Read as _, Write as _};
        let mut stream = std::net::TcpStream::connect(&self.admin)?;
        stream.write_all(b"GET /metrics HTTP/1.0\r\n\r\n")?;
        let mut page = String::new();
        stream.read_to_string(&mut page)?;
        let name = format!("quorate_router_{name} ");
        let value = page.lines().find_map(|line| line.strip_prefix(&name));
        Ok(value.with_context(|| format!("no metric {name}"))?.parse()?)
    }
}
