//! Prepares a lab's folder: certificates, secrets and one configuration per process. Done anew on every `lab up`
//! except for what must last: the root certificate, the secrets and the data.

use std::collections::BTreeSet;
use std::fs;
use std::time::Duration;

use anyhow::Context as _;
use quorate_api::pki::{Authority, CA_KEY};
use quorate_api::rest::{AccessRole, TokenRecord, token_hash};
use quorate_api::tls::{Role, TlsFiles};
use quorate_mariadb::binaries::Binaries;
use quorate_mariadb::identity::Identity;
use quorate_mariadb::install::{self, InstallSpec};
use quorate_mariadb::secrets::Secrets;
use serde::Serialize;

use super::accounts;
use super::configs::Configs;
use super::dir::{LabDir, TOKEN, TOKENS};
use super::inventory::replace_private;
use super::options::UpOptions;
use super::ports;
use super::redis;
use super::seaweedfs;
use super::spec::{Kind, LabSpec};
use crate::output::Problem;
use crate::output::Progress;

/// Longest name of a cluster: its id must fit into a certificate.
const CLUSTER_NAME_MAX: usize = 32;
/// MariaDB nodes of all clusters: more would not fit into the memory of a machine for play.
const NODES_MAX: u16 = 12;

/// Initialising takes seconds; a machine that needs longer than this is stuck.
const INSTALL_MAX: Duration = Duration::from_secs(120);

/// The other tokens, for play with fewer rights.
const LESSER_TOKENS: [(&str, AccessRole); 2] = [
    ("token-operator", AccessRole::Operator),
    ("token-viewer", AccessRole::Viewer),
];

/// Prepares `dir`; says how the lab is laid out.
pub(crate) async fn create(dir: &LabDir, options: &UpOptions, progress: &mut Progress) -> anyhow::Result<LabSpec> {
    progress.stage("checking the MariaDB programs and the ports");
    refuse_foreign(dir)?;
    let binaries = check_programs().await?;
    redis::check(options.redis)?;
    seaweedfs::check(options.seaweedfs)?;
    let spec = layout(dir, options)?;
    progress.stage("making certificates, secrets and configurations");
    dir.create()?;
    replace_private(&dir.spec(), &serde_json::to_vec_pretty(&spec)?)?;
    make_secrets(dir)?;
    let mut authority = authority(dir)?;
    let configs = Configs::new(dir, &spec);
    for (id, kind) in spec.processes() {
        let clusters = spec.clusters_of(&id);
        authority = authority.naming_all(clusters.iter().map(|cluster| cluster.id.as_str()));
        let tls = |role| issue(&authority, role, &id);
        match kind {
            Kind::Supervisor => write(dir, &id, &configs.supervisor(&id, tls(Role::Supervisor)?)?)?,
            Kind::Agent => write(dir, &id, &configs.agent(&id, tls(Role::Agent)?)?)?,
            Kind::Router => write(dir, &id, &configs.router(&id, &tls(Role::Router)?)?)?,
            Kind::Redis if spec.redis_tls => drop(tls(Role::Redis)?),
            Kind::Weed(_) if spec.seaweedfs_tls => drop(tls(Role::Seaweedfs)?),
            Kind::Redis | Kind::Weed(_) => {}
        }
    }
    redis::configure(dir, &spec)?;
    seaweedfs::configure(dir, &spec)?;
    progress.stage("initialising MariaDB once; the nodes copy the result");
    make_template(dir, &spec, &binaries).await?;
    Ok(spec)
}

/// A folder with other things in it is left alone.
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

fn check_clusters(options: &UpOptions) -> Result<(), Problem> {
    let names = &options.cluster;
    let usable = |name: &String| {
        let letters = name
            .bytes()
            .all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-');
        letters && name.starts_with(|first: char| first.is_ascii_lowercase()) && name.len() <= CLUSTER_NAME_MAX
    };
    if let Some(name) = names.iter().find(|name| !usable(name)) {
        return Err(Problem::usage(
            format!("`{name}` is no usable name of a cluster"),
            format!("use up to {CLUSTER_NAME_MAX} of a-z, 0-9 and hyphens, for example --cluster main"),
        ));
    }
    let distinct: BTreeSet<&String> = names.iter().collect();
    let nodes = usize::from(options.mariadb) * names.len();
    if distinct.len() < names.len() || nodes > usize::from(NODES_MAX) {
        return Err(Problem::usage(
            format!("a lab takes clusters of different names, with {NODES_MAX} MariaDB nodes together at most"),
            "name fewer clusters, or give each fewer nodes with --mariadb",
        ));
    }
    Ok(())
}

/// A lab that exists keeps its id, nodes and, if they are free, ports.
fn layout(dir: &LabDir, options: &UpOptions) -> anyhow::Result<LabSpec> {
    let before = LabSpec::load(dir)?;
    if let Some(before) = &before
        && (
            before.mariadb,
            before.routers,
            before.redis,
            before.seaweedfs,
            &before.clusters,
        ) != (
            options.mariadb,
            options.routers,
            options.redis,
            options.seaweedfs,
            &options.cluster,
        )
    {
        return Err(Problem::usage(
            format!(
                "the lab in `{}` has {} MariaDB nodes, {} routers and {} Redis servers{}",
                dir.path().display(),
                before.mariadb,
                before.routers,
                before.redis,
                match before.clusters.as_slice() {
                    [] => String::new(),
                    names => format!(" in each of the clusters {}", names.join(", ")),
                }
            ),
            "give the same numbers, delete it with `quorate lab down --purge`, or use another folder: --dir DIR",
        )
        .into());
    }
    check_clusters(options)?;
    let clusters = u16::try_from(options.cluster.len().max(1)).unwrap_or(1);
    let count = LabSpec::port_count(
        options.mariadb * clusters,
        options.routers * clusters,
        options.redis,
        options.seaweedfs,
    );
    let base_port = match (options.base_port, &before) {
        (Some(base), _) => base,
        (None, Some(before)) if before.check_ports().is_ok() => before.base_port,
        (None, _) => ports::free_block(count)?,
    };
    let spec = LabSpec {
        cluster: before.map_or_else(|| format!("lab-{}", accounts::random_id()), |before| before.cluster),
        clusters: options.cluster.clone(),
        base_port,
        mariadb: options.mariadb,
        routers: options.routers,
        redis: options.redis,
        redis_tls: options.redis_tls,
        seaweedfs: options.seaweedfs,
        seaweedfs_tls: options.seaweedfs_tls,
        encrypt_content: options.encrypt_content,
        restart: options.restart_delay,
        raft_profile: options.raft_profile,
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
            "delete the lab's folder and start it anew",
        )
        .because(error)
        .into()
    })
}

fn issue(authority: &Authority, role: Role, id: &str) -> anyhow::Result<TlsFiles> {
    authority
        .issue(role, id, &[])
        .with_context(|| format!("making the certificate of {id}"))
}

fn write(dir: &LabDir, id: &str, config: &impl Serialize) -> anyhow::Result<()> {
    let yaml = serde_saphyr::to_string(config).with_context(|| format!("writing the configuration of {id}"))?;
    replace_private(&dir.conf(id), yaml.as_bytes())
}
