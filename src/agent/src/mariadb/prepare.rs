//! Checks the server binary and the data directory, and initialises the directory if it is missing.

use std::path::Path;
use std::time::Duration;

use quorate_mariadb::binaries::Binaries;
use quorate_mariadb::config::ServerConfig;
use quorate_mariadb::identity::Identity;
use quorate_mariadb::install::{InstallError, InstallSpec, clone_initialised, init_file_sql, prepare};
use quorate_mariadb::process::Launch;
use quorate_mariadb::secrets::Secrets;
use quorate_model::mariadb::ServerVersion;
use quorate_model::{ClusterId, Incarnation, NodeId};

use crate::error::Error;
use crate::host::durable_store::DurableStore;
use crate::mariadb::config::Config;
use crate::mariadb::machine::DurableState;
use crate::mariadb::tuning;

/// Timeout of `mariadbd --version`.
const VERSION_TIMEOUT: Duration = Duration::from_secs(20);
/// Timeout for initialising a data directory, sized for a slow disk.
const INSTALL_TIMEOUT: Duration = Duration::from_secs(600);

/// Everything needed to start the server.
pub(crate) struct Prepared {
    pub(crate) identity: Identity,
    pub(crate) launch: Launch,
    pub(crate) config: ServerConfig,
    pub(crate) durable: DurableState,
    pub(crate) store: DurableStore,
}

pub(crate) async fn prepare_server(config: &Config, secrets: &Secrets) -> Result<Prepared, Error> {
    let (binaries, _) = find_binaries(config).await?;
    let server = &config.server;
    let mut server_config = tuning::server_config(config);
    let layout = server_config.layout.clone();
    if !layout.socket_fits() {
        return Err(Error::SocketPath(layout.socket().to_owned()));
    }
    std::fs::create_dir_all(&server.home).map_err(|source| Error::Home {
        path: server.home.clone(),
        source,
    })?;
    crate::mariadb::rebuild::recover(&server.home).map_err(|source| Error::Rebuild {
        path: server.home.clone(),
        source,
    })?;
    let store = DurableStore::new(
        &server.home,
        ClusterId::new(config.cluster.as_str()),
        NodeId::new(config.node.as_str()),
    );
    let datadir = layout.datadir();
    // Check the identity first, so that another node's directory is reported as such and not as a missing state file.
    if let Some(found) = Identity::read(&datadir).map_err(|error| Error::Install(error.into()))? {
        let (cluster, node) = (
            ClusterId::new(config.cluster.as_str()),
            NodeId::new(config.node.as_str()),
        );
        found
            .require(&datadir, &cluster, &node)
            .map_err(|error| Error::Install(error.into()))?;
    }
    let durable = store.load_or_create(datadir.exists()).map_err(Error::StateFile)?;
    let identity = install(config, &binaries, secrets, &datadir).await?;
    server_config.server_id = identity.server_id;
    server_config.init_sql = init_file_sql(secrets);
    // Only a warning: released versions start with a file that the server ignores.
    let conflicts = tuning::apply_include(config, &binaries.server, &mut server_config).await;
    for warning in conflicts.unwrap_or_else(|error| vec![error.to_string()]) {
        tracing::warn!("server.include: {warning}");
    }
    let launch = Launch {
        binaries,
        layout,
        run_as: server.run_as.clone(),
    };
    Ok(Prepared {
        identity,
        launch,
        config: server_config,
        durable,
        store,
    })
}

pub(crate) async fn find_binaries(config: &Config) -> Result<(Binaries, ServerVersion), Error> {
    let server = &config.server;
    let mut binaries = match (&server.mariadbd, &server.install_db) {
        (Some(mariadbd), Some(install_db)) => Binaries {
            server: mariadbd.clone(),
            install_db: install_db.clone(),
            setpriv: Binaries::discover().ok().and_then(|found| found.setpriv),
        },
        _ => Binaries::discover().map_err(Error::Binaries)?,
    };
    if let Some(mariadbd) = &server.mariadbd {
        binaries.server.clone_from(mariadbd);
    }
    if let Some(install_db) = &server.install_db {
        binaries.install_db.clone_from(install_db);
    }
    let version = binaries.check_version(VERSION_TIMEOUT).await.map_err(Error::Binaries)?;
    Ok((binaries, version))
}

/// The identity of a new data directory on this node.
pub(crate) fn new_identity(config: &Config) -> Identity {
    Identity {
        cluster: ClusterId::new(config.cluster.as_str()),
        node: NodeId::new(config.node.as_str()),
        incarnation: Incarnation::new(format!("{}-{:016x}", config.node, rand::random::<u64>())),
        server_id: config.server.server_id,
    }
}

async fn install(config: &Config, binaries: &Binaries, secrets: &Secrets, datadir: &Path) -> Result<Identity, Error> {
    let spec = InstallSpec {
        datadir: datadir.to_owned(),
        identity: new_identity(config),
        secrets: secrets.clone(),
        run_as: config.server.run_as.clone(),
    };
    let installed = match config.server.template.clone() {
        Some(template) => {
            let copying = tokio::task::spawn_blocking(move || clone_initialised(&template, &spec));
            copying.await.unwrap_or_else(|error| {
                Err(InstallError::Files {
                    path: datadir.to_owned(),
                    source: std::io::Error::other(error),
                })
            })
        }
        None => prepare(binaries, &spec, INSTALL_TIMEOUT).await,
    };
    Ok(installed.map_err(Error::Install)?.identity().clone())
}
