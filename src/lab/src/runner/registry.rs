//! Maintains `lab.json` as processes start and exit.

use std::collections::BTreeSet;
use std::fs;

use super::slot::SlotEvent;
use crate::accounts;
use crate::dir::LabDir;
use crate::dir::TOKEN;
use crate::hosts::Hosts;
use crate::inventory::{
    Accounts, Inventory, NodeEntry, RouterEntry, SeaweedEntry, ServerEntry, SupervisorEntry, WorkerEntry,
};
use crate::platform;
use crate::process;
use crate::spec::{LabSpec, ListenerKind, RouterPorts, WORKER, WeedPorts, WeedRole};

/// Owns `lab.json`.
#[derive(Debug)]
pub(super) struct Registry {
    dir: LabDir,
    inventory: Inventory,
    /// The pids of each agent and its server at the last lookup.
    children: BTreeSet<(u32, u32)>,
}

impl Registry {
    /// Creates the inventory, with no process running yet.
    pub(super) fn new(dir: &LabDir, spec: &LabSpec) -> anyhow::Result<Self> {
        let hosts = Hosts::of(spec);
        let supervisors = spec.supervisor_ports().into_iter().map(|it| SupervisorEntry {
            host: hosts.name(&it.id),
            id: it.id,
            pid: None,
            api: format!("https://{}", it.api),
            link: it.link,
            raft: it.raft,
        });
        let several = spec.clusters().len() > 1;
        let mariadb = spec.node_ports().into_iter().map(|it| NodeEntry {
            host: hosts.name(&it.id),
            cluster: several.then_some(it.cluster.name),
            pid: None,
            agent_pid: None,
            direct: it.door.clone(),
            door: it.door,
            socket: dir.socket(&it.id),
            datadir: dir.data(&it.id).join("data"),
            metrics: format!("http://{}/metrics", it.metrics),
            id: it.id,
        });
        let routers = spec.router_ports().into_iter().map(|it| router(spec, &hosts, &it));
        let redis = spec.redis_ports().into_iter().map(|it| ServerEntry {
            host: hosts.name(&it.id),
            address: it.address(),
            cluster: (spec.redis_clusters().len() > 1).then_some(it.cluster),
            metrics: format!("http://{}/metrics", it.metrics),
            id: it.id,
            pid: None,
            agent_pid: None,
        });
        let inventory = Inventory {
            version: Inventory::version(),
            cluster: spec.cluster.clone(),
            runner_pid: std::process::id(),
            token_file: dir.secret(TOKEN),
            ca: dir.pki().join(quorate_api::pki::CA_CERT),
            accounts: Accounts {
                app: accounts::read(dir, accounts::APP)?,
                admin: accounts::read(dir, accounts::ADMIN)?,
            },
            supervisors: supervisors.collect(),
            mariadb: mariadb.collect(),
            routers: routers.collect(),
            redis: redis.collect(),
            seaweedfs: seaweedfs(spec, &hosts),
            platform: platform::entries(spec),
            backup: spec
                .backup
                .as_ref()
                .zip(spec.worker_metrics())
                .map(|(backup, metrics)| WorkerEntry {
                    id: WORKER.to_owned(),
                    host: hosts.name(WORKER),
                    pid: None,
                    repository: backup.location.clone(),
                    metrics: format!("http://{metrics}/metrics"),
                }),
        };
        Ok(Self {
            dir: dir.clone(),
            inventory,
            children: BTreeSet::new(),
        })
    }

    /// Records a process's start or exit.
    pub(super) fn record(&mut self, event: &SlotEvent) -> anyhow::Result<()> {
        let before = self.inventory.clone();
        for supervisor in &mut self.inventory.supervisors {
            if supervisor.id == event.id {
                supervisor.pid = event.pid;
            }
        }
        for router in &mut self.inventory.routers {
            if router.id == event.id {
                router.pid = event.pid;
            }
        }
        if let Some(entry) = self.inventory.platform.iter_mut().find(|it| it.id == event.id) {
            entry.pid = event.pid;
        }
        if let Some(worker) = self.inventory.backup.as_mut().filter(|it| it.id == event.id) {
            worker.pid = event.pid;
        }
        for server in self.inventory.servers_mut() {
            if server.id == event.id {
                (server.agent_pid, server.pid) = (event.pid, None);
            }
        }
        for node in &mut self.inventory.mariadb {
            if node.id == event.id {
                node.agent_pid = event.pid;
                node.pid = None;
            }
        }
        self.save_if_changed(&before)
    }

    /// Looks up the servers' pids.
    pub(super) fn refresh_server_pids(&mut self) -> anyhow::Result<()> {
        let (previous, mut has_changed) = (std::mem::take(&mut self.children), false);
        let mut refresh = |agent: Option<u32>, pid: &mut Option<u32>| {
            let is_current = |pair: (u32, u32)| previous.contains(&pair) && process::has_program(pair.1);
            if !agent.zip(*pid).is_some_and(is_current) {
                let found = agent.and_then(|agent| process::server_of(agent, *pid));
                has_changed |= std::mem::replace(pid, found) != found;
            }
            self.children.extend(agent.zip(*pid));
        };
        for node in &mut self.inventory.mariadb {
            refresh(node.agent_pid, &mut node.pid);
        }
        for server in self.inventory.servers_mut() {
            refresh(server.agent_pid, &mut server.pid);
        }
        if has_changed { self.save() } else { Ok(()) }
    }

    /// Writes the file.
    pub(super) fn save(&self) -> anyhow::Result<()> {
        self.inventory.save(&self.dir)
    }

    /// Deletes the file, which marks the lab as down.
    pub(super) fn remove(&self) {
        let _ = fs::remove_file(self.dir.inventory());
    }

    fn save_if_changed(&self, before: &Inventory) -> anyhow::Result<()> {
        if self.inventory == *before {
            return Ok(());
        }
        self.save()
    }
}

fn router(spec: &LabSpec, hosts: &Hosts, ports: &RouterPorts) -> RouterEntry {
    let mysql = |address: &str| if spec.mariadb > 0 { address } else { "" }.to_owned();
    let first = |kind| ports.listener(kind, None).map(str::to_owned);
    let (inference_http, inference_grpc) = ports.inference.clone().unzip();
    RouterEntry {
        id: ports.id.clone(),
        host: hosts.name(&ports.id),
        cluster: (spec.clusters().len() > 1).then(|| ports.cluster.name.clone()),
        pid: None,
        rw: mysql(&ports.rw),
        ro: mysql(&ports.ro),
        tunnel: mysql(&ports.tunnel),
        metrics: format!("http://{}/metrics", ports.admin),
        redis: first(ListenerKind::Redis),
        cache: first(ListenerKind::Cache),
        replicated: first(ListenerKind::Replicated),
        s3: first(ListenerKind::S3),
        inference_http,
        inference_grpc,
        listeners: ports.listeners.clone(),
    }
}

fn seaweedfs(spec: &LabSpec, hosts: &Hosts) -> Option<SeaweedEntry> {
    let all = spec.weed_ports();
    let of = |role| {
        let servers = all.iter().filter(|server| server.role == role);
        let entry = |server: &WeedPorts| ServerEntry {
            id: server.id.clone(),
            host: hosts.name(&server.id),
            pid: None,
            agent_pid: None,
            address: server.address(),
            cluster: (spec.seaweedfs_clusters().len() > 1).then(|| server.cluster.clone()),
            metrics: format!("http://{}/metrics", server.metrics),
        };
        servers.map(entry).collect()
    };
    (!all.is_empty()).then(|| SeaweedEntry {
        masters: of(WeedRole::Master),
        volumes: of(WeedRole::Volume),
        filers: of(WeedRole::Filer),
        gateways: of(WeedRole::Gateway),
    })
}
