//! Node startup: validates the settings, opens the data directory, listens, and starts formation, the task that
//! bootstraps the Raft group or joins it.

use std::fs;
use std::net::TcpListener;
use std::sync::{Arc, Mutex, OnceLock};

use arc_swap::ArcSwapOption;
use rustls::pki_types::ServerName;
use tokio::sync::{mpsc, watch};
use tokio::task;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::error::StartError;
use super::inner::{Inner, Running};
use super::leadership::Leadership;
use super::publish::publish;
use crate::compatibility::Compatibility;
use crate::config::{Config, ConfigError};
use crate::formation::{self, Formation, Rewind};
use crate::identity::Identity;
use crate::log::{LogError, LogStore};
use crate::machine::{Applied, MachineHost, Raft};
use crate::net::{self, NetworkFactory, Peers, Server, Tls};
use crate::set_aside;

/// Capacity of the queue of `FormRequest`s, with which a bootstrapping peer assigns this node its ids. A peer sends one
/// per attempt.
const FORM_REQUESTS_MAX: usize = 8;

pub(super) async fn start(config: Config, tls: &Tls) -> Result<(Arc<Inner>, Server), StartError> {
    config.check()?;
    let raft_config = Arc::new(config.raft()?);
    let server_name = ServerName::try_from(config.tls_server_name.clone())
        .map_err(|_| ConfigError::ServerName(config.tls_server_name.clone()))?;
    let identity = open_folder(&config)?;
    let listen = |source| StartError::Listen {
        addr: config.listen,
        source,
    };
    let listener = TcpListener::bind(config.listen).map_err(listen)?;
    let (form_requests, form_receiver) = mpsc::channel(FORM_REQUESTS_MAX);
    let rpc_timeout = config.profile.rpc_timeout();
    let (cancel, tracker) = (CancellationToken::new(), TaskTracker::new());
    let peers = Peers::new(tls, config.tls_server_name.clone(), rpc_timeout, tracker.clone());
    let inner = Arc::new(Inner {
        raft_config,
        peers: Arc::new(peers),
        formation: watch::channel(Formation::Starting).0,
        compatibility: Compatibility::new(config.max_command_version, cancel.clone()),
        cancel,
        tracker,
        rewind: Rewind::default(),
        heartbeat_conflicts: Arc::default(),
        identity: Arc::new(ArcSwapOption::from_pointee(identity)),
        running: OnceLock::new(),
        applied: watch::channel(Applied::default()).0,
        leadership: watch::channel(Leadership::forming()).0,
        form_requests,
        leader_contact: Mutex::default(),
        config: config.clone(),
    });
    inner.run_raft().await?;
    let server = net::serve(listener, tls, server_name, &inner, &inner.tracker).map_err(listen)?;
    inner.tracker.spawn(formation::run(Arc::clone(&inner), form_receiver));
    Ok((inner, server))
}

impl Inner {
    /// Opens the log and starts openraft, unless it runs already. Only start-up and formation call it, one at a time.
    pub(crate) async fn run_raft(self: &Arc<Self>) -> Result<(), StartError> {
        let Some(identity) = self.identity() else {
            return Ok(());
        };
        if self.running.get().is_some() {
            return Ok(());
        }
        let running = open_raft(self, &identity).await?;
        if !identity.log_created {
            self.save_identity(Identity {
                log_created: true,
                ..(*identity).clone()
            })?;
        }
        let raft = running.raft.clone();
        if self.running.set(running).is_ok() {
            self.tracker.spawn(gate_elections(Arc::clone(self), raft.clone()));
            let changes = self.leadership.clone();
            self.tracker.spawn(publish(Arc::clone(self), raft, changes));
        }
        Ok(())
    }
}

/// Creates the data directory and reads its identity. Refuses a log without an identity, and an identity whose log is
/// lost.
fn open_folder(config: &Config) -> Result<Option<Identity>, StartError> {
    let path = config.data_dir.clone();
    match fs::create_dir_all(&path).and_then(|()| set_aside::complete(&path)) {
        Ok(None) => {}
        Ok(Some(kept)) => {
            tracing::warn!(kept = %kept.display(), "the old Raft log was set aside; joining under a new id");
        }
        Err(source) => return Err(StartError::Folder { path, source }),
    }
    let identity = Identity::load(&path)?;
    let log = path.join("log");
    match &identity {
        None if log.exists() => Err(StartError::LogWithoutIdentity { path }),
        Some(identity) if identity.log_created && !log.exists() => Err(LogError::Missing { path: log }.into()),
        Some(_) | None => Ok(identity),
    }
}

/// Opens log and snapshot and starts openraft over them.
async fn open_raft(inner: &Inner, identity: &Identity) -> Result<Running, StartError> {
    let (path, owner) = (inner.log_path(), identity.node_id);
    let (folder, applied) = (inner.config.data_dir.clone(), inner.applied.clone());
    let compatibility = inner.compatibility.clone();
    let opened = task::spawn_blocking(move || {
        let log = LogStore::open(&path, owner)?;
        let machine = MachineHost::open(&folder, applied, compatibility.clone())?;
        let log = log.with_compatibility(compatibility, machine.snapshot_index());
        if let Some(purged) = log.purged()
            && Some(purged) > machine.snapshot_index()
        {
            let snapshot_index = machine.snapshot_index();
            return Err(StartError::Gap {
                path: folder,
                purged,
                snapshot_index,
            });
        }
        Ok((log, machine))
    });
    let (log, machine) = opened.await.map_err(|error| StartError::Raft(error.to_string()))??;
    let peers = inner.config.peers.iter();
    let addrs = peers.map(|peer| (peer.name.clone(), peer.raft_addr.clone()));
    let network = NetworkFactory {
        me: identity.node_id,
        identity: Arc::clone(&inner.identity),
        peers: Arc::clone(&inner.peers),
        heartbeat_conflicts: Arc::clone(&inner.heartbeat_conflicts),
        addrs: Arc::new(addrs.collect()),
        rpc_timeout: inner.config.profile.rpc_timeout(),
    };
    let log_closed = log.closed();
    let mut config = (*inner.raft_config).clone();
    // Set the initial value here; `gate_elections` updates it later.
    config.enable_elect = inner.compatibility.first_unsupported().borrow().is_none();
    let raft = Raft::new(identity.node_id, Arc::new(config), network, log, machine)
        .await
        .map_err(|error| StartError::Raft(error.to_string()))?;
    Ok(Running { raft, log_closed })
}

/// Disables elections on this node while its log contains an unsupported entry, or lacks an acknowledged one.
async fn gate_elections(inner: Arc<Inner>, raft: Raft) {
    let mut unsupported = inner.compatibility.first_unsupported();
    let mut forgotten = inner.rewind.forgotten.subscribe();
    loop {
        let is_supported = unsupported.borrow_and_update().is_none();
        let is_complete = forgotten.borrow_and_update().is_none();
        raft.runtime_config().elect(is_supported && is_complete);
        // `inner` holds both senders, so neither channel closes.
        tokio::select! {
            _ = unsupported.changed() => {}
            _ = forgotten.changed() => {}
            () = inner.cancel.cancelled() => return,
        }
    }
}
