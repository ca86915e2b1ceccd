//! A SeaweedFS behind a router.

use std::future::Future;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use mysql_async::{Conn, OptsBuilder};
use quorate_chaos::lab::{Lab, Seaweedfs, Server, binary};
use quorate_chaos::s3::Client;
use quorate_chaos::signals::send_signal;
use quorate_chaos::standalone::Router;
use quorate_chaos::wait::TimedOut;
use quorate_model::seaweedfs::Topology;
use quorate_router::{S3Cache, S3Side};
use reqwest::StatusCode;
use rustix::process::{Pid, Signal, test_kill_process};
use rusty_s3::Credentials;
use tokio::runtime::Runtime;
use tokio::time::{sleep, timeout};

/// Longest wait for anything; far above what it takes, since machines are shared.
pub(crate) const WAIT_MAX: Duration = Duration::from_secs(120);
const POLL: Duration = Duration::from_millis(100);
/// A bucket like any other.
const PLAIN: &str = "plain";
/// The lab's router keeps copies of it.
const KEPT: &str = "models";
/// Keeps versions. It is made before any filer is killed: right after that a gateway may for a moment not know (docs/decisions/s3-retries.md).
pub(crate) const VERSIONED: &str = "versioned";

/// What the tests share.
#[derive(Debug)]
pub(crate) struct World {
    lab: Lab,
    runtime: Runtime,
}

/// Processes that go on when this is dropped.
#[derive(Debug)]
pub(crate) struct Hanging(Vec<Pid>);

impl Drop for Hanging {
    fn drop(&mut self) {
        for pid in &self.0 {
            // It may have been killed meanwhile.
            let _ = send_signal(*pid, Signal::CONT);
        }
    }
}

impl World {
    pub(crate) fn up() -> Result<Self> {
        Self::up_with(&[])
    }

    /// With further options of `lab up`.
    pub(crate) fn up_with(further: &[&str]) -> Result<Self> {
        Self::up_where(further, &[])
    }

    /// The same, with these environment variables.
    pub(crate) fn up_where(further: &[&str], environment: &[(&str, &str)]) -> Result<Self> {
        let options = [&["--seaweedfs", "4", "--restart-delay", "1s"], further].concat();
        let lab = Lab::up_where(&binary()?, &options, environment)?;
        let world = Self {
            lab,
            runtime: Runtime::new()?,
        };
        world.run(async {
            let versioned = world.through_router(VERSIONED)?;
            for bucket in [&versioned, &world.plain()?, &world.kept()?] {
                until("a bucket", async || Ok(is_made(bucket.create_bucket().await?))).await?;
                until("the first object", async || {
                    Ok(bucket.put("first", vec![1; 10_000]).await.is_ok())
                })
                .await?;
            }
            versioned.keep_versions().await
        })?;
        Ok(world)
    }

    /// Adds the supervisors' current view to an error, because the lab is gone by the time the error is read.
    pub(crate) fn run<T>(&self, work: impl Future<Output = Result<T>>) -> Result<T> {
        self.runtime.block_on(work).map_err(|error| {
            let printed = self
                .lab
                .run(&["status"])
                .map(|output| output.stdout)
                .unwrap_or_default();
            error.context(String::from_utf8_lossy(&printed).into_owned())
        })
    }

    pub(crate) fn dir(&self) -> &Path {
        self.lab.dir()
    }

    fn supervisor_config(&self) -> Result<quorate_supervisor::Config> {
        let config = std::fs::read_to_string(self.lab.dir().join("conf/s1.yaml"))?;
        Ok(serde_saphyr::from_str(&config)?)
    }

    /// The masters, as the supervisors dial them.
    pub(crate) fn masters(&self) -> Result<Vec<String>> {
        let stores = self.supervisor_config()?.seaweedfs.into_values();
        Ok(stores.flat_map(|store| store.masters).collect())
    }

    /// Speaks to the masters as the supervisors do, with their certificate if there is one.
    pub(crate) fn admin(&self) -> Result<quorate_seaweedfs::Client> {
        let mut stores = self.supervisor_config()?.seaweedfs.into_values();
        let store = stores.next().context("no SeaweedFS in the lab")?;
        Ok(quorate_seaweedfs::Client::new(store.masters, store.tls.map(Into::into)))
    }

    /// What the masters' leader knows.
    pub(crate) async fn topology(&self) -> Result<Topology> {
        Ok(self.admin()?.poll_topology().await?)
    }

    /// The volume with the first chunk of an object of [`Self::plain`].
    pub(crate) async fn volume_of(&self, key: &str) -> Result<u32> {
        let filers = self.servers()?.filers;
        let entry = reqwest::get(format!(
            "http://{}/buckets/{PLAIN}/{key}?metadata=true",
            filers[0].address
        ))
        .await?;
        let entry: serde_json::Value = serde_json::from_str(&entry.text().await?)?;
        Ok(serde_json::from_value(entry["chunks"][0]["fid"]["volume_id"].clone())?)
    }

    /// The volume servers with the first chunk of an object of [`Self::plain`].
    pub(crate) async fn holders(&self, key: &str) -> Result<Vec<Server>> {
        let (volume, mut volumes) = (self.volume_of(key).await?, self.servers()?.volumes);
        let listed = self.topology().await?.servers;
        volumes.retain(|server| {
            listed
                .get(&server.address)
                .is_some_and(|it| it.volumes.contains_key(&volume))
        });
        ensure!(!volumes.is_empty(), "no server has volume {volume}");
        Ok(volumes)
    }

    fn credentials(&self) -> Result<Credentials> {
        let app = &self.lab.info()?.accounts["app"];
        Ok(Credentials::new(&app.user, &app.password))
    }

    /// Through the router, any bucket.
    pub(crate) fn through_router(&self, bucket: &str) -> Result<Client> {
        let address = self.lab.info()?.routers[0].s3.clone().context("no S3 in the lab")?;
        Client::new(&address, bucket, self.credentials()?)
    }

    /// A further router with other settings, and a client of it that has been answered.
    pub(crate) fn own_router(&self, bucket: &str, adjust: impl FnOnce(&mut S3Side)) -> Result<(Router, Client)> {
        let gateways = self.servers()?.gateways.into_iter().map(|it| it.address);
        let router = Router::start_s3(&binary()?, gateways.collect(), adjust)?;
        let client = Client::new(&router.store, bucket, self.credentials()?)?;
        // It learns the gateways' versions and clocks from their answers.
        for _ in 0..10 {
            self.run(until("an answer", async || {
                Ok(client.head_bucket().await?.is_success())
            }))?;
        }
        Ok((router, client))
    }

    /// A further router that knows the filers and caches the bucket of [`Self::plain`] in `dir`.
    pub(crate) fn caching_router(&self, dir: &Path, adjust: impl FnOnce(&mut S3Side)) -> Result<(Router, Client)> {
        let filers = self.servers()?.filers.into_iter().map(|it| it.address);
        self.own_router(PLAIN, |side| {
            side.filers = filers.collect();
            side.cache = Some(S3Cache {
                buckets: vec![PLAIN.to_owned()],
                dir: dir.to_owned(),
                size_mb: 64,
            });
            adjust(side);
        })
    }

    /// A connection to the filers' database, as `admin`.
    pub(crate) async fn filer_store(&self) -> Result<Conn> {
        let info = self.lab.info()?;
        let (host, port) = info.routers[0].tunnel.rsplit_once(':').context("no port")?;
        let admin = &info.accounts["admin"];
        let options = OptsBuilder::default()
            .ip_or_hostname(host)
            .tcp_port(port.parse()?)
            .user(Some(&admin.user))
            .pass(Some(&admin.password))
            .db_name(Some(quorate_seaweedfs::store::SCHEMA))
            .prefer_socket(false);
        Ok(Conn::new(options).await?)
    }

    /// What a command prints, whatever its exit code.
    pub(crate) fn output(&self, arguments: &[&str]) -> Result<String> {
        Ok(String::from_utf8(self.lab.run(arguments)?.stdout)?)
    }

    /// Addresses of a gateway and of the router.
    pub(crate) fn ways(&self) -> Result<[String; 2]> {
        let router = self.lab.info()?.routers[0].s3.clone().context("no S3 in the lab")?;
        Ok([self.servers()?.gateways[0].address.clone(), router])
    }

    /// Access key and secret key.
    pub(crate) fn keys(&self) -> Result<[String; 2]> {
        let app = &self.lab.info()?.accounts["app"];
        Ok([app.user.clone(), app.password.clone()])
    }

    /// Through the router.
    pub(crate) fn plain(&self) -> Result<Client> {
        self.through_router(PLAIN)
    }

    /// Through the router, a bucket that it keeps copies of.
    pub(crate) fn kept(&self) -> Result<Client> {
        self.through_router(KEPT)
    }

    /// Past the router.
    pub(crate) fn direct(&self) -> Result<Client> {
        Client::new(&self.servers()?.gateways[0].address, PLAIN, self.credentials()?)
    }

    /// Past the router, any bucket, at each gateway.
    pub(crate) fn at_gateways(&self, bucket: &str) -> Result<Vec<Client>> {
        let gateways = self.servers()?.gateways.into_iter();
        gateways
            .map(|gateway| Client::new(&gateway.address, bucket, self.credentials()?))
            .collect()
    }

    /// Stores exactly one new version, and returns its id. It goes to a gateway, because the router repeats a slow upload,
    /// which can leave a duplicate version.
    pub(crate) async fn add_version(&self, bucket: &str, key: &str, body: &[u8]) -> Result<String> {
        let upload = self.at_gateways(bucket)?[0].upload(key, body.to_vec());
        let response = upload.send().await?.error_for_status()?;
        Ok(response.headers()["x-amz-version-id"].to_str()?.to_owned())
    }

    /// The supervisors' counts of volume servers, volumes, and volumes that have all their copies.
    pub(crate) fn volumes(&self) -> Result<[u64; 3]> {
        let status = self.lab.run(&["--json", "status"])?.stdout;
        let status: serde_json::Value = serde_json::from_slice(&status)?;
        let store = &status["seaweedfs"][0];
        let partial = store["troubles"].to_string().contains("servers.unheard");
        ensure!(
            !partial,
            "the numbers are from before: the masters' leader has not registered all servers"
        );
        let number = |value: &serde_json::Value| value.as_u64().context("no number");
        Ok([
            number(&store["servers"])?,
            number(&store["volumes"][0])?,
            number(&store["volumes"][1])?,
        ])
    }

    /// Codes of what the supervisors find wrong.
    pub(crate) fn findings(&self) -> Result<Vec<String>> {
        let status = self.lab.run(&["--json", "status"])?.stdout;
        let status: serde_json::Value = serde_json::from_slice(&status)?;
        let findings = status["seaweedfs"][0]["troubles"].as_array().context("no SeaweedFS")?;
        let codes = findings.iter().filter_map(|finding| finding["code"].as_str());
        Ok(codes.map(str::to_owned).collect())
    }

    /// What an operator command prints; it must succeed.
    pub(crate) fn must(&self, arguments: &[&str]) -> Result<String> {
        self.lab.must(arguments)
    }

    /// Kills the Raft leader, and waits until another supervisor leads.
    pub(crate) fn replace_leader(&self) -> Result<()> {
        quorate_chaos::nemesis::replace_leader(&self.lab, WAIT_MAX)
    }

    pub(crate) fn servers(&self) -> Result<Seaweedfs> {
        self.lab.info()?.seaweedfs.context("no SeaweedFS in the lab")
    }
}

/// Stops a server's agent until the result is dropped: what dies then is not started again.
pub(crate) fn hang_agent(server: &Server) -> Result<Hanging> {
    let agent = server.agent_pid.and_then(Pid::from_raw).context("it has no agent")?;
    send_signal(agent, Signal::STOP)?;
    Ok(Hanging(vec![agent]))
}

/// Waits until something is so.
pub(crate) async fn until(what: &str, mut is_so: impl AsyncFnMut() -> Result<bool>) -> Result<()> {
    let mut last = None;
    let looking = async {
        loop {
            match is_so().await {
                Ok(true) => return,
                Ok(false) => last = None,
                Err(error) => last = Some(error),
            }
            sleep(POLL).await;
        }
    };
    if timeout(WAIT_MAX, looking).await.is_ok() {
        return Ok(());
    }
    let last = last.map_or_else(String::new, |error| format!(": {error:#}"));
    bail!(TimedOut(format!("{what}: not within {WAIT_MAX:?}{last}")))
}

pub(crate) fn signal(server: &Server, signal: Signal) -> Result<()> {
    let pid = server.pid.and_then(Pid::from_raw).context("it does not run")?;
    send_signal(pid, signal)
}

/// Stops servers with their agents, as machines that hang, until the result is dropped.
pub(crate) fn hang(servers: &[Server]) -> Hanging {
    let agents = servers.iter().filter_map(|server| server.agent_pid);
    let servers = servers.iter().filter_map(|server| server.pid);
    let hanging: Vec<Pid> = agents.chain(servers).filter_map(Pid::from_raw).collect();
    for pid in &hanging {
        let _ = send_signal(*pid, Signal::STOP);
    }
    Hanging(hanging)
}

/// Waits until all servers run again and the masters list them.
pub(crate) fn whole(world: &World) -> Result<()> {
    world.run(until("all servers", async || {
        let all = world.servers()?;
        for door in all.filers.iter().chain(&all.gateways) {
            reqwest::get(format!("http://{}/healthz", door.address)).await?;
        }
        let listed = world.admin()?.members().await?;
        ensure!(listed.len() == all.volumes.len() + all.filers.len(), "only {listed:?}");
        let mut all = [all.masters, all.volumes, all.filers, all.gateways]
            .into_iter()
            .flatten();
        Ok(all.all(|server| {
            server
                .pid
                .and_then(Pid::from_raw)
                .is_some_and(|pid| test_kill_process(pid).is_ok())
        }))
    }))
}

/// A repeated request may find the bucket of the first.
pub(crate) fn is_made(status: StatusCode) -> bool {
    status.is_success() || status == StatusCode::CONFLICT
}
