//! Prepares a lab's folder: certificates, secrets and one configuration per process. Every `lab up` regenerates them,
//! except for the root certificate, the secrets and the data.

use std::fs;
use std::time::Duration;

use anyhow::Context as _;
use quorate_api::pki::{Authority, CA_KEY};
use quorate_api::rest::{AccessRole, TokenRecord, token_hash};
use quorate_api::tls::Role;
use quorate_deploy::credentials::replace_private;
use quorate_mariadb::binaries::Binaries;
use quorate_mariadb::identity::Identity;
use quorate_mariadb::install::{self, InstallSpec};
use quorate_mariadb::secrets::Secrets;
use quorate_output::Problem;
use quorate_output::Progress;

use super::accounts;
use super::backup;
use super::check;
use super::configs::{self, write};
use super::dir::{LabDir, TOKEN, TOKENS};
use super::options::UpOptions;
use super::platform;
use super::ports;
use super::redis;
use super::restore::{Restore, adopt, origin};
use super::seaweedfs;
use super::site::site;
use super::spec::{Kind, LabSpec};

/// Initialising takes seconds; a machine that needs longer than this is stuck.
const INSTALL_MAX: Duration = Duration::from_secs(120);

/// Additional tokens, for trying the roles with fewer permissions.
const LESSER_TOKENS: [(&str, AccessRole); 2] = [
    ("token-operator", AccessRole::Operator),
    ("token-viewer", AccessRole::Viewer),
];

/// Prepares `dir` and returns the lab's layout.
pub(crate) async fn create(
    dir: &LabDir,
    options: &UpOptions,
    restore: Option<&Restore>,
    progress: &mut Progress,
) -> anyhow::Result<LabSpec> {
    progress.stage("checking the programs and the ports");
    refuse_foreign(dir)?;
    let spec = layout(dir, options, restore)?;
    let binaries = match spec.mariadb {
        0 => None,
        _ => Some(check_programs().await?),
    };
    redis::check(options.redis, options.engines.redis_shards)?;
    seaweedfs::check(spec.seaweedfs)?;
    platform::check(&spec)?;
    Box::pin(backup::check(dir, &spec)).await?;
    progress.stage("making certificates, secrets and configurations");
    dir.create()?;
    replace_private(&dir.spec(), &serde_json::to_vec_pretty(&spec)?)?;
    if let Some(restore) = restore {
        Box::pin(restore.secrets(dir)).await?;
    }
    make_secrets(dir)?;
    let mut authority = authority(dir)?;
    configs::write_all(dir, &site(dir, &spec)?)?;
    for (id, kind) in spec.processes() {
        let clusters = spec.clusters_of(&id);
        authority = authority.with_clusters(clusters.iter().map(|cluster| cluster.id.as_str()));
        let certify = |role| issue(&authority, role, &id);
        match kind {
            Kind::Supervisor => certify(Role::Supervisor)?,
            Kind::Agent => certify(Role::Agent)?,
            Kind::Router => certify(Role::Router)?,
            Kind::Redis => certify(Role::Redis)?,
            Kind::Weed(_) => certify(Role::Seaweedfs)?,
            Kind::Backup => certify(Role::Backup).and_then(|()| backup::prepare(dir))?,
            Kind::Registry => write(dir, &id, &platform::configure_registry(dir, &spec)?)?,
            Kind::Triton => platform::create_repository(dir, &id)?,
            Kind::Syncer => write(dir, &id, &platform::syncer_config(dir, &spec, &id)?)?,
        }
    }
    redis::configure(dir, &spec)?;
    seaweedfs::configure(dir, &spec)?;
    if let Some(binaries) = binaries {
        progress.stage("initialising MariaDB once; the nodes copy the result");
        make_template(dir, &spec, &binaries).await?;
    }
    if let Some(restore) = restore {
        Box::pin(restore.databases(dir, &spec, progress)).await?;
    } else if let Some(datadir) = &options.backup.adopt {
        Box::pin(adopt(dir, &spec, datadir, progress)).await?;
    }
    Ok(spec)
}

/// Refuses a folder that is not empty and holds no lab.
fn refuse_foreign(dir: &LabDir) -> anyhow::Result<()> {
    if dir.spec().exists() {
        return Ok(());
    }
    let occupied = fs::read_dir(dir.path()).is_ok_and(|mut entries| entries.next().is_some());
    if occupied {
        return Err(Problem::usage(
            format!("`{}` exists, is not empty and holds no lab", dir.path().display()),
            "choose another folder: --dir DIR",
        )
        .into());
    }
    Ok(())
}

async fn check_programs() -> anyhow::Result<Binaries> {
    let remedy = "on Debian: apt-get install mariadb-server mariadb-backup (or `make setup`, which does it)";
    let binaries =
        Binaries::discover().map_err(|error| Problem::new("a MariaDB program is missing", remedy).because(error))?;
    binaries
        .check_version(Duration::from_secs(10))
        .await
        .map_err(|error| Problem::new("the MariaDB server cannot be used", remedy).because(error))?;
    Ok(binaries)
}

/// Initialises MariaDB once; the nodes copy the result, which takes a tenth of the time.
async fn make_template(dir: &LabDir, spec: &LabSpec, binaries: &Binaries) -> anyhow::Result<()> {
    let install = InstallSpec {
        datadir: dir.template(),
        identity: Identity {
            cluster: spec.cluster.as_str().into(),
            node: "template".into(),
            incarnation: "template".into(),
            server_id: 1,
        },
        secrets: Secrets::from_dir(&dir.secrets()).context("reading the lab's secrets")?,
        run_as: None,
    };
    install::prepare(binaries, &install, INSTALL_MAX)
        .await
        .map_err(|error| {
            Problem::new(
                "cannot initialise a MariaDB data directory",
                "see the reason above; is the disk full?",
            )
            .because(error)
        })?;
    Ok(())
}

/// Computes the layout. An existing lab keeps its id, its nodes and, if they are free, its ports.
fn layout(dir: &LabDir, options: &UpOptions, restore: Option<&Restore>) -> anyhow::Result<LabSpec> {
    let before = LabSpec::load(dir)?;
    let registry = options.registry || options.triton > 0;
    let mut spec = LabSpec {
        cluster: format!(
            "lab-{}",
            restore.and_then(Restore::lab_id).unwrap_or_else(accounts::random_id)
        ),
        clusters: options.cluster.clone(),
        base_port: 0,
        mariadb: options.mariadb,
        routers: options.routers,
        redis: options.redis,
        redis_tls: options.redis_tls,
        seaweedfs: match options.seaweedfs {
            0 if registry => seaweedfs::VOLUMES_MIN,
            count => count,
        },
        seaweedfs_tls: options.seaweedfs_tls,
        encrypt_content: options.encrypt_content,
        registry,
        triton: options.triton,
        engines: options.engines.clone(),
        restart: options.restart_delay,
        raft_profile: options.raft_profile,
        backup: backup::settings(&options.backup)?,
        origin: origin(&options.backup)?,
    };
    check::composition(&spec)?;
    if let Some(before) = before {
        check::resumes(dir, &before, &spec)?;
        (spec.cluster, spec.base_port) = (before.cluster, before.base_port);
        (spec.backup, spec.origin) = (spec.backup.take().or(before.backup), before.origin);
        // The Redis servers' hosts follow from it.
        spec.engines.redis_shards = before.engines.redis_shards;
    }
    spec.base_port = match options.base_port {
        Some(base) => base,
        None if spec.check_ports().is_ok() => spec.base_port,
        None => ports::free_block(spec.port_count())?,
    };
    spec.check_ports()?;
    Ok(spec)
}

fn make_secrets(dir: &LabDir) -> anyhow::Result<()> {
    for name in [accounts::APP, accounts::ADMIN, "agent", "replication", "router", TOKEN] {
        accounts::ensure(dir, name)?;
    }
    let mut records = vec![record(dir, TOKEN, AccessRole::Admin)?];
    for (name, role) in LESSER_TOKENS {
        accounts::ensure(dir, name)?;
        records.push(record(dir, name, role)?);
    }
    replace_private(&dir.secret(TOKENS), &serde_json::to_vec_pretty(&records)?)
}

fn record(dir: &LabDir, name: &str, role: AccessRole) -> anyhow::Result<TokenRecord> {
    let token = fs::read_to_string(dir.secret(name)).with_context(|| format!("reading the secret `{name}`"))?;
    Ok(TokenRecord {
        name: name.replace("token", "lab"),
        role,
        clusters: None,
        sha256: token_hash(token.trim()),
    })
}

fn authority(dir: &LabDir) -> anyhow::Result<Authority> {
    let pki = dir.pki();
    let authority = if pki.join(CA_KEY).exists() {
        Authority::load(&pki)
    } else {
        Authority::create(&pki, "Quorate lab")
    };
    authority.map_err(|error| {
        Problem::new(
            "cannot make the lab's certificates",
            "delete the lab's folder and run `quorate lab up`",
        )
        .because(error)
        .into()
    })
}

fn issue(authority: &Authority, role: Role, id: &str) -> anyhow::Result<()> {
    authority
        .issue(role, id, &[])
        .map(drop)
        .with_context(|| format!("making the certificate of {id}"))
}
