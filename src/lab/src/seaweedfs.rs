//! The lab's SeaweedFS: masters, volume servers, filers and S3 gateways, as a tier of three or more machines would have
//! them.
//!
//! The filers store their metadata in the lab's MariaDB, through its router, so losing a filer loses no acknowledged
//! object.

use std::env;
use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context as _;
use mysql_async::Conn;
use mysql_async::prelude::Queryable as _;
use quorate_api::tls::Role;
use quorate_deploy::credentials::{replace_private, s3_identities};
use quorate_deploy::site::roles;
use quorate_deploy::weed;
use quorate_output::Problem;
use quorate_seaweedfs::{ONE_MACHINE_ENV, Tls, security_toml_text, store};
use quorate_supervisor::config::SeaweedfsTls;
use tokio::net::TcpStream;
use tokio::process::Command;
use tokio::time::Instant;

use super::database::options;
use super::dir::LabDir;
use super::hosts::Hosts;
use super::inventory::Inventory;
use super::spec::{LabSpec, WeedPorts, WeedRole};
use super::{accounts, agents, check};

/// The fewest volume servers: after the loss of one, two remain for the two copies of a volume.
pub(super) const VOLUMES_MIN: u16 = 3;
/// Most volume servers in a lab.
pub(super) const VOLUMES_MAX: u16 = 9;
/// Size of a volume, in MiB. Small ones leave room for many buckets.
const VOLUME_MB: u32 = 64;
/// Volumes of one server. A bucket takes a dozen copies, and three of four servers must hold them all.
const VOLUMES_EACH: u32 = 100;
/// How many polls to wait for a filer's start: one minute.
const START_POLLS: u32 = 1200;
/// How long the creation of the filers' database is retried.
const CREATE_MAX: Duration = Duration::from_secs(60);
/// How often a filer or its store is polled.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Checks that there are enough volume servers, and that `weed` is installed.
pub(super) fn check(volumes: u16) -> Result<(), Problem> {
    if volumes == 0 {
        return Ok(());
    }
    if volumes < VOLUMES_MIN {
        return Err(Problem::usage(
            format!("--seaweedfs is {volumes}; writes would stop when one volume server is lost"),
            format!("use {VOLUMES_MIN} or more: --seaweedfs {VOLUMES_MIN}"),
        ));
    }
    program().map(drop)
}

fn program() -> Result<PathBuf, Problem> {
    let path = env::var_os("PATH").unwrap_or_default();
    // `make setup` installs it here, which is not always in PATH.
    let home = env::home_dir().map(|home| home.join(".local/bin"));
    let mut files = env::split_paths(&path).chain(home).map(|folder| folder.join("weed"));
    files.find(|file| file.is_file()).ok_or_else(|| {
        Problem::new(
            "there is no `weed`, SeaweedFS's program, in PATH",
            "`make setup` installs it from conda-forge; or take it from https://github.com/seaweedfs/seaweedfs/releases",
        )
    })
}

/// Writes the servers' `security.toml` files and the S3 identities.
pub(super) fn configure(dir: &LabDir, spec: &LabSpec) -> anyhow::Result<()> {
    let servers = spec.weed_ports();
    if servers.is_empty() {
        return Ok(());
    }
    let mut callers: Vec<String> = servers.iter().map(|it| Role::Seaweedfs.dns_name(&it.id)).collect();
    callers.extend(
        spec.supervisor_ports()
            .iter()
            .map(|it| Role::Supervisor.dns_name(&it.id)),
    );
    for server in &servers {
        let data = dir.data(&server.id);
        fs::create_dir_all(&data).with_context(|| format!("creating `{}`", data.display()))?;
        // Remove the file of an earlier start, so that the filer waits until its store is up again.
        let _there_was_none = fs::remove_file(store_file(dir, &server.id));
        let text = spec
            .seaweedfs_tls
            .then(|| security_toml_text(&tls(dir, &server.id).into(), &callers, spec.encrypt_content));
        replace_private(&data.join("security.toml"), text.unwrap_or_default().as_bytes())?;
    }
    let app = accounts::read(dir, accounts::APP)?;
    let text = serde_json::to_vec_pretty(&s3_identities(&app.password))?;
    replace_private(&identities(dir), &text)
}

fn tls(dir: &LabDir, id: &str) -> SeaweedfsTls {
    roles::seaweedfs_tls(&dir.tls(id))
}

fn identities(dir: &LabDir) -> PathBuf {
    dir.conf_dir().join("s3.json")
}

fn store_file(dir: &LabDir, id: &str) -> PathBuf {
    dir.data(id).join("filer.toml")
}

/// Gives the filers of each cluster their store, which lets them start.
pub(super) async fn prepare(dir: &LabDir, inventory: &Inventory) -> anyhow::Result<()> {
    let spec = LabSpec::load(dir)?.context("the lab has no layout")?;
    for (index, cluster) in spec.seaweedfs_clusters().iter().enumerate() {
        let text = match &spec.engines.filer_store {
            Some(file) => check::filer_store(file)?,
            None if index == 0 => create_store(dir, inventory, store::SCHEMA).await?,
            None => create_store(dir, inventory, &store::schema_of(cluster)).await?,
        };
        for filer in spec.weed_servers(cluster, WeedRole::Filer) {
            replace_private(&store_file(dir, &filer.id), text.as_bytes())?;
            // Start them one at a time. Filers that find an empty store simultaneously give it different ids, treat
            // each other's as a separate store, and replay each other's changes late. Objects then disappear briefly or
            // revert to old content.
            listens(&filer).await?;
        }
    }
    Ok(())
}

/// Creates a database and its account in the first MariaDB cluster, and returns the `filer.toml` for it.
async fn create_store(dir: &LabDir, inventory: &Inventory, schema: &str) -> anyhow::Result<String> {
    accounts::ensure(dir, schema)?;
    let router = inventory.routers.first().context("the lab has no router")?;
    let account = accounts::read(dir, schema)?;
    let opts = options(&router.rw, &inventory.accounts.admin).context("the router has no address")?;
    let create = async || {
        let mut admin = Conn::new(opts.clone()).await?;
        for sql in store::database(schema, &account.password).lines() {
            admin.query_drop(sql).await?;
        }
        // A restored database has the account already, with the password of the lab that was backed up.
        admin
            .query_drop(format!(
                "ALTER USER '{schema}'@'%' IDENTIFIED BY '{}'",
                account.password
            ))
            .await?;
        admin.disconnect().await
    };
    // On a busy machine the primary may close for a moment. The statements are idempotent.
    let deadline = Instant::now() + CREATE_MAX;
    while let Err(error) = create().await {
        if Instant::now() >= deadline {
            return Err(error).context("creating the filers' database");
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    // Not through `rw`: one filer must see at once what another one has written.
    let (host, port) = router.tunnel.rsplit_once(':').context("the router has no port")?;
    let port = port.parse().context("the router's port is no number")?;
    Ok(store::settings(schema, host, port, &account.password))
}

async fn listens(filer: &WeedPorts) -> anyhow::Result<()> {
    for _ in 0..START_POLLS {
        if TcpStream::connect(filer.address()).await.is_ok() {
            return Ok(());
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Err(Problem::new(
        format!("filer {} did not start within a minute", filer.id),
        format!(
            "check that its store is reachable; see log/{}.log in the lab's folder",
            filer.id
        ),
    )
    .into())
}

/// Returns once the server can start: a filer needs its store.
pub(super) async fn ready(dir: &LabDir, role: WeedRole, id: &str) {
    while role == WeedRole::Filer && !store_file(dir, id).exists() {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Starts a server under its agent.
pub(super) fn command(dir: &LabDir, role: WeedRole, id: &str) -> anyhow::Result<Command> {
    let spec = LabSpec::load(dir)?.context("the lab has no layout")?;
    let all = spec.weed_ports();
    let own = all.iter().find(|server| server.id == id).context("an unknown server")?;
    let masters = Vec::from_iter(
        spec.weed_servers(&own.cluster, WeedRole::Master)
            .iter()
            .map(WeedPorts::address_with_grpc),
    )
    .join(",");
    let data = dir.data(id).display().to_string();
    let own_files = spec.seaweedfs_tls.then(|| Tls::from(tls(dir, id)));
    let tls = own_files
        .clone()
        .filter(|_| spec.encrypt_content && role != WeedRole::Master);
    let gateway = tls.iter().filter(|_| role == WeedRole::Gateway);
    let mut command = agents::command(dir, &spec, id, &own.cluster, &own.metrics)?;
    command
        .args(["storage", "serve", "--master", &masters])
        .args(own_files.iter().flat_map(Tls::client_flags))
        .args(tls.iter().flat_map(Tls::restart_flags))
        .args(tls.as_ref().map(|_| "--restart-within=1"))
        .arg("--")
        .arg(program()?)
        .arg(format!("-logdir={data}"))
        .arg(role.verb())
        .arg(format!("-port.grpc={}", own.grpc))
        .args(flags(dir, &spec, own, &masters))
        .args(gateway.flat_map(|tls| tls.gateway_flags("-")))
        .envs(ONE_MACHINE_ENV)
        // `weed` reads its TOML files from the working directory.
        .current_dir(&data);
    Ok(command)
}

/// The flags that depend on the server's role.
fn flags(dir: &LabDir, spec: &LabSpec, own: &WeedPorts, masters: &str) -> Vec<String> {
    let (port, data) = (own.port, dir.data(&own.id).display().to_string());
    let replication = spec
        .engines
        .seaweedfs_replication
        .as_deref()
        .unwrap_or(weed::REPLICATION);
    let host = Hosts::of(spec).name(&own.id).unwrap_or_default();
    let mut flags = match own.role {
        WeedRole::Master => weed::Master {
            port,
            dir: &data,
            masters,
            volume_mib: VOLUME_MB,
            replication,
            has_http_api: !spec.seaweedfs_tls,
        }
        .flags(),
        WeedRole::Volume => weed::Volume {
            port,
            dir: &data,
            masters,
            volumes_max: Some(VOLUMES_EACH),
            // 001 and 002 place all copies in one rack.
            rack: if replication.ends_with('0') { &host } else { "lab" },
            min_free_percent: None,
        }
        .flags(),
        WeedRole::Filer => weed::Filer { port, masters }.flags(),
        WeedRole::Gateway => {
            let identities = &identities(dir).display().to_string();
            weed::Gateway {
                port,
                identities,
                has_policies: false,
            }
            .flags("-")
        }
    };
    flags.push(if own.role == WeedRole::Gateway {
        format!("-filer={}", filers_of(&spec.weed_ports(), own))
    } else {
        "-ip=127.0.0.1".to_owned()
    });
    flags
}

/// The filer list for a gateway, rotated so that each gateway has a different first filer. A gateway sends every lock
/// request to its first filer, even when that one is down.
fn filers_of(all: &[WeedPorts], gateway: &WeedPorts) -> String {
    let of = |role| {
        all.iter()
            .filter(move |server| server.role == role && server.cluster == gateway.cluster)
    };
    let nth = of(WeedRole::Gateway).position(|server| server.id == gateway.id);
    let mut filers: Vec<String> = of(WeedRole::Filer).map(WeedPorts::address_with_grpc).collect();
    let first = nth.unwrap_or_default() % filers.len().max(1);
    filers.rotate_left(first);
    filers.join(",")
}
