//! A cluster of three shards, with the replicas assigned to them round-robin.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::{Result, bail, ensure};
use quorate_model::redis::SLOTS;
use quorate_supervisor::config::RedisGrace;
use tempfile::TempDir;

use super::bus::Bus;
use super::server::send;
use super::{Control, Server, call, persisted};
use crate::standalone::Connection;
use crate::wait::until;

const MASTERS: usize = 3;
/// Keys that every new cluster holds.
const KEYS: usize = 300;

/// The shape of a cluster. Servers 0, 1 and 2 are its masters; every further server `n` follows master `n % 3`.
#[derive(Debug, Clone)]
pub struct Layout {
    /// The machine of each server, from 0.
    pub machines: Vec<u8>,
    /// Whether servers run under `quorate redis serve --fence-writes`.
    pub agents: bool,
    /// Whether the bus goes through relays, for [`Cluster::cut`].
    pub relays: bool,
    /// `cluster-node-timeout`. The default is longer than any wait, so that Redis never fails over by itself.
    pub node_timeout_ms: u32,
    /// `store` or `cache`.
    pub policy: &'static str,
    /// Grace periods of the supervisors' repairs.
    pub grace: RedisGrace,
}

impl Layout {
    /// This many servers on three machines, each round of three shifted by one machine.
    #[must_use]
    pub fn of(servers: u8) -> Self {
        Self {
            machines: (0..servers).map(|nth| (nth + nth / 3) % 3).collect(),
            agents: false,
            relays: false,
            node_timeout_ms: 120_000,
            policy: "store",
            grace: RedisGrace::default(),
        }
    }
}

/// A running cluster, whose processes are killed on drop. `QUORATE_KEEP=1` keeps the folder with the logs.
///
/// [`Self::master`], [`Self::replica`] and the similar accessors name a server by the role that it had when the cluster
/// was formed. They return the same server after a failover; [`Server::leads`] reports its current role.
#[derive(Debug)]
pub struct Cluster {
    /// All servers, in the order of the layout.
    pub servers: Vec<Server>,
    /// Supervisors and router.
    pub control: Control,
    bus: Bus,
    _folder: TempDir,
}

impl Cluster {
    /// Starts all of it and writes some keys, which the replicas have too. Returns when a supervisor leads and sees every slot served.
    ///
    /// # Errors
    /// If something does not start.
    pub fn up(binary: &Path, layout: &Layout) -> Result<Self> {
        let keeps = std::env::var_os("QUORATE_KEEP").is_some();
        let folder = tempfile::Builder::new()
            .prefix("quorate-redis-")
            .disable_cleanup(keeps)
            .tempdir()?;
        let (mut servers, mut bus) = (Vec::new(), Bus::default());
        for (nth, machine) in layout.machines.iter().enumerate() {
            let home = folder.path().join(format!("c{nth}"));
            let mut server = Server::new(home, *machine, layout.node_timeout_ms, layout.agents.then_some(binary))?;
            if layout.relays {
                let relay = bus.relay(&server.id, &server.host, server.bus)?;
                server.call(&format!("CONFIG SET cluster-announce-bus-port {relay}"))?;
                server.relay = Some(relay);
            }
            servers.push(server);
        }
        form(&servers)?;
        // The second ports stand for names in DNS, which lead to a server wherever it is.
        let later = servers
            .iter()
            .map(|server| format!("{}:{}", server.host, server.next_port));
        let nodes: Vec<String> = servers.iter().map(Server::address).chain(later).collect();
        for server in &mut servers {
            server.nodes.clone_from(&nodes);
        }
        let control = Control::start(binary, folder.path(), &nodes, layout)?;
        let cluster = Self {
            servers,
            control,
            bus,
            _folder: folder,
        };
        let pairs: String = (0..KEYS).map(|nth| format!(" kept{nth} {nth}")).collect();
        until("the router", || Ok(cluster.call(&format!("MSET{pairs}"))? == "OK"))?;
        cluster.servers.iter().take(MASTERS).try_for_each(replicated)?;
        until("a group of three", || cluster.control.is_formed())?;
        until("a leading supervisor", || {
            Ok(cluster.control.leader()?.1.served == u32::from(SLOTS))
        })?;
        cluster.servers.iter().try_for_each(|it| persisted(&it.address()))?;
        Ok(cluster)
    }

    /// The initial master of shard 0, which has the lowest slots.
    #[must_use]
    pub fn master(&self) -> &Server {
        self.shard_master(0)
    }

    /// [`Self::master`], to kill, start or reconfigure it.
    pub fn master_mut(&mut self) -> &mut Server {
        self.shard_master_mut(0)
    }

    /// The initial replica of shard 0.
    #[must_use]
    pub fn replica(&self) -> &Server {
        self.shard_replica(0)
    }

    /// [`Self::replica`], to kill, start or reconfigure it.
    pub fn replica_mut(&mut self) -> &mut Server {
        self.shard_replica_mut(0)
    }

    /// The initial master of shard 0, 1 or 2.
    #[must_use]
    pub fn shard_master(&self, shard: usize) -> &Server {
        &self.servers[shard]
    }

    /// [`Self::shard_master`], to kill, start or reconfigure it.
    pub fn shard_master_mut(&mut self, shard: usize) -> &mut Server {
        &mut self.servers[shard]
    }

    /// The initial first replica of a shard.
    #[must_use]
    pub fn shard_replica(&self, shard: usize) -> &Server {
        &self.servers[MASTERS + shard]
    }

    /// [`Self::shard_replica`], to kill, start or reconfigure it.
    pub fn shard_replica_mut(&mut self, shard: usize) -> &mut Server {
        &mut self.servers[MASTERS + shard]
    }

    /// The initial second replica of a shard, in a layout of more than six servers.
    #[must_use]
    pub fn second_replica(&self, shard: usize) -> &Server {
        &self.servers[2 * MASTERS + shard]
    }

    /// [`Self::second_replica`], to kill, start or reconfigure it.
    pub fn second_replica_mut(&mut self, shard: usize) -> &mut Server {
        &mut self.servers[2 * MASTERS + shard]
    }

    /// Sends a command through the router.
    ///
    /// # Errors
    /// As [`call`].
    pub fn call(&self, command: &str) -> Result<String> {
        call(&self.control.router, command)
    }

    /// Sends a command that must succeed to a server, after `ASKING`.
    ///
    /// # Errors
    /// As [`call`].
    pub fn asking(server: &Server, command: &str) -> Result<String> {
        let mut connection = Connection::open(&server.address())?;
        send(&mut connection, "ASKING")?;
        send(&mut connection, command)
    }

    /// How many of the first keys have their value, through the router; and how many there were.
    ///
    /// # Errors
    /// If a shard does not answer.
    pub fn kept(&self) -> Result<(usize, usize)> {
        let keys: String = (0..KEYS).map(|nth| format!(" kept{nth}")).collect();
        let values = self.call(&format!("MGET{keys}"))?;
        let right = values
            .split(' ')
            .enumerate()
            .filter(|(nth, value)| nth.to_string() == *value);
        Ok((right.count(), KEYS))
    }

    /// Waits until all servers that run agree and every replica receives from its master. All first keys must be there then.
    ///
    /// # Errors
    /// If not.
    pub fn heals(&self) -> Result<()> {
        if let Err(error) = until("servers that agree", || agree(&self.servers)) {
            bail!("{error:#}\n{}", self.control.output_of("status")?);
        }
        let (found, all) = self.kept()?;
        ensure!(found == all, "{found} of {all} keys are there");
        Ok(())
    }

    /// Waits until the leading supervisor reports a finding, and returns its problem and repair.
    ///
    /// # Errors
    /// If it does not.
    pub fn finds(&self, code: &str) -> Result<String> {
        let mut reported = None;
        until(code, || {
            let findings = self.control.leader()?.1.findings;
            reported = findings.into_iter().find(|finding| finding.code.as_str() == code);
            Ok(reported.is_some())
        })?;
        Ok(reported
            .map(|it| format!("{}: {}", it.problem, it.repair))
            .unwrap_or_default())
    }

    /// Kills all servers, and starts them on other ports.
    ///
    /// # Errors
    /// If one does not start.
    pub fn move_all(&mut self) -> Result<()> {
        self.lose_addresses()?;
        self.servers.iter_mut().try_for_each(Server::start)
    }

    /// Kills all servers. Each has other ports at its next start.
    ///
    /// # Errors
    /// If no port is free.
    pub fn lose_addresses(&mut self) -> Result<()> {
        self.servers.iter_mut().try_for_each(Server::kill)?;
        self.servers.iter_mut().try_for_each(Server::change_port)
    }

    /// Drops all bus packets between one server and some others.
    pub fn cut(&self, one: &Server, others: &[Server]) {
        others.iter().for_each(|other| self.bus.cut(&one.id, &other.id));
    }

    /// Ends all cuts, and makes every server announce itself: a dropped ping is repeated only after a node timeout.
    ///
    /// # Errors
    /// If a server does not respond.
    pub fn heal_cuts(&self) -> Result<()> {
        self.bus.heal();
        self.servers.iter().try_for_each(|server| self.announce(server))
    }

    /// Makes a server send its state to all others. Gossip alone may take half a node timeout.
    ///
    /// # Errors
    /// If it does not respond.
    pub fn announce(&self, server: &Server) -> Result<()> {
        announce(server, &self.servers)
    }

    /// Waits until the connected replicas of a master have reached its offset.
    ///
    /// # Errors
    /// If they do not get it.
    pub fn replicated(master: &Server) -> Result<()> {
        replicated(master)
    }
}

fn announce(server: &Server, all: &[Server]) -> Result<()> {
    let mut others = all.iter().filter(|other| other.id != server.id && other.runs());
    others.try_for_each(|other| server.meet(other))
}

fn form(servers: &[Server]) -> Result<()> {
    let (masters, replicas) = servers.split_at(MASTERS);
    let bound = |nth: usize| nth * usize::from(SLOTS) / MASTERS;
    for (nth, server) in servers.iter().enumerate() {
        // The masters get the highest epochs.
        server.call(&format!("CLUSTER SET-CONFIG-EPOCH {}", servers.len() - nth))?;
    }
    for (nth, master) in masters.iter().enumerate() {
        master.call(&format!("CLUSTER ADDSLOTSRANGE {} {}", bound(nth), bound(nth + 1) - 1))?;
    }
    servers.iter().try_for_each(|server| announce(server, servers))?;
    for (replica, master) in replicas.iter().zip(masters.iter().cycle()) {
        until("a replica", || {
            Ok(replica.call(&format!("CLUSTER REPLICATE {}", master.id))? == "OK")
        })?;
    }
    replicas.iter().try_for_each(|server| announce(server, servers))?;
    until("a new cluster", || agree(servers))
}

fn replicated(master: &Server) -> Result<()> {
    let written: u64 = master.info("master_repl_offset")?.parse()?;
    until("replication", || {
        let role = master.call("ROLE")?;
        // `master OFFSET`, then host, port and offset of each replica.
        let mut offsets = role.split(' ').skip(4).step_by(3);
        Ok(offsets.all(|offset| offset.parse().is_ok_and(|offset: u64| offset >= written)))
    })
}

/// Whether all running servers are `ok`, agree on addresses, roles and slots, and replicate from their master's
/// address.
fn agree(servers: &[Server]) -> Result<bool> {
    let running: Vec<&Server> = servers.iter().filter(|server| server.runs()).collect();
    let mut views = BTreeSet::new();
    for server in &running {
        ensure!(
            server.call("CLUSTER INFO")?.contains("cluster_state:ok"),
            "{} is not ok",
            server.address()
        );
        let (listed, mut view, mut slots) = (server.call("CLUSTER NODES")?, Vec::new(), 0);
        for other in &running {
            let line = listed
                .lines()
                .find(|line| line.starts_with(&other.id))
                .unwrap_or_default();
            let [_, at, flags, master, _, _, _, _, ranges @ ..] = &line.split(' ').collect::<Vec<_>>()[..] else {
                bail!("{} does not know {}", server.address(), other.address());
            };
            let is_sound = at.starts_with(&format!("{}@", other.address()))
                && !flags.split(',').any(|flag| flag.starts_with("fail"))
                && !line.contains('[');
            ensure!(is_sound, "{} reports: {line}", server.address());
            if other.id == server.id && *master != "-" {
                let master = running.iter().find(|it| it.id == *master);
                let follows = master.map(|master| server.follows(master)).transpose()?;
                ensure!(follows == Some(true), "{} does not receive", server.address());
            }
            slots += ranges.join(" ").parse::<quorate_model::redis::SlotSet>()?.len();
            view.push(format!("{master} {ranges:?}"));
        }
        ensure!(
            slots == usize::from(SLOTS),
            "{} knows live owners of {slots} slots",
            server.address()
        );
        views.insert(view);
    }
    ensure!(views.len() == 1, "their views differ: {views:#?}");
    Ok(true)
}
