//! Replication streams from a primary to its replicas through the tunnel between their agents, and the acknowledgements
//! that return.

use quorate_agent::machine::{Event, SourceEndpoint};
use quorate_model::mariadb::{IoThread, ReplicationError};

use crate::kernel::clock::Micros;
use crate::mariadb::event::SimEvent;
use crate::mariadb::sabotage::Sabotage;
use crate::mariadb::world::World;

/// The primary's heartbeat interval on an idle stream.
const HEARTBEAT: Micros = 250_000;
/// A stream that is stalled for this long is closed (`slave_net_timeout`).
const NET_TIMEOUT: Micros = 1_500_000;
/// The maximum number of transactions in one transfer.
const BATCH: usize = 16;

impl World {
    /// Changes the relay's target, which closes the current stream.
    pub(crate) fn set_relay(&mut self, at: usize, target: Option<SourceEndpoint>) {
        if self.sabotage == Some(Sabotage::RevokeSkipped) && target.is_none() {
            return;
        }
        self.trace.log(self.now, || format!("m{}: relay {target:?}", at + 1));
        self.nodes[at].agent.relay = target;
        self.drop_stream(at, true);
        self.try_attach(at, 1_000);
    }

    /// Schedules a connection attempt, if the I/O thread is running and not connected.
    pub(crate) fn try_attach(&mut self, at: usize, wait: Micros) {
        let node = &mut self.nodes[at];
        let Some(server) = &node.server else { return };
        if server.io == IoThread::No || node.stream.is_connecting || node.stream.source.is_some() {
            return;
        }
        node.stream.is_connecting = true;
        let boot = server.boot;
        let wait = wait + self.rng.below(wait + 1);
        self.after(wait, SimEvent::Attach { node: at, boot });
    }

    pub(crate) fn connect_stream(&mut self, at: usize, boot: u64) {
        self.nodes[at].stream.is_connecting = false;
        if self.nodes[at].server.as_ref().is_none_or(|server| server.boot != boot) {
            self.try_attach(at, 10_000);
            return;
        }
        let Some(source) = self.reachable_source(at) else {
            self.try_attach(at, 150_000);
            return;
        };
        let epoch = self.nodes[at].agent.relay.as_ref().map(|target| target.epoch.0);
        let from = self.nodes[at].server.as_ref().and_then(|server| server.io_pos);
        let from = from.unwrap_or(0).max(self.nodes[at].disk.end());
        let ours = self.nodes[at].disk.find(from).map(|txn| txn.gtid());
        let theirs = self.nodes[source].disk.find(from).map(|txn| txn.gtid());
        let known = from == 0 || (from <= self.nodes[source].disk.end() && ours == theirs);
        let Some(server) = self.nodes[at].server.as_mut() else {
            return;
        };
        if !known {
            server.io = IoThread::No;
            server.error = Some(ReplicationError {
                number: Some(1236),
                text: "Got fatal error 1236: the requested GTID is not in the master's binlog".to_owned(),
            });
            return;
        }
        server.io = IoThread::Yes;
        server.io_pos = Some(from);
        self.nodes[at].disk.received_outside_ack_set = false;
        let stream = self.unique();
        let now = self.now;
        let state = &mut self.nodes[at].stream;
        state.number = stream;
        state.source = Some(source);
        state.epoch = epoch;
        state.last_byte = Some(now);
        state.stalled = None;
        self.nodes[source].tunnels.insert(at, stream);
        self.trace.log(now, || {
            format!("m{}: stream {stream} from m{} after {from}", at + 1, source + 1)
        });
        self.deliver_stream_status(at);
        let wait = self.network.delay(&mut self.rng);
        self.after(wait, SimEvent::Stream { node: at, stream });
    }

    /// The relay's target, if it is reachable and its proxy accepts replicas in the target's epoch.
    fn reachable_source(&self, at: usize) -> Option<usize> {
        let node = &self.nodes[at];
        let target = node.agent.relay.as_ref()?;
        let source = self.node_of(&target.node)?;
        let primary = &self.nodes[source];
        let let_in = primary.proxy_epoch() == Some(target.epoch.0) || self.sabotage == Some(Sabotage::AckGateOff);
        let server = primary.server.as_ref().is_some_and(|server| server.answering);
        (self.agent_is_running(at)
            && self.agent_is_running(source)
            && self.network.connected(at, source)
            && let_in
            && server
            && !primary.frozen
            && !node.frozen)
            .then_some(source)
    }

    /// Schedules a transfer on each stream from `source`, whose binlog has new transactions.
    pub(crate) fn wake_streams(&mut self, source: usize) {
        for at in 0..self.nodes.len() {
            if self.nodes[at].stream.source == Some(source) {
                let stream = self.nodes[at].stream.number;
                let wait = self.network.delay(&mut self.rng);
                self.after(wait, SimEvent::Stream { node: at, stream });
            }
        }
    }

    /// Transfers the next transactions that the replica lacks and acknowledges them. Retries or closes a stalled
    /// stream.
    pub(crate) fn advance_stream(&mut self, at: usize, number: u64) {
        let stream = &self.nodes[at].stream;
        let Some(source) = stream.source.filter(|_| stream.number == number) else {
            return;
        };
        let alive = self.agent_is_running(source) && self.network.connected(source, at);
        if alive && self.nodes[source].tunnels.get(&at) != Some(&number) && self.sabotage.is_none() {
            // The primary's agent was restarted, so it does not know this connection and resets it.
            self.drop_stream(at, true);
            self.try_attach(at, 100_000);
            return;
        }
        let flows = self.agent_is_running(at)
            && self.agent_is_running(source)
            && !self.nodes[at].frozen
            && !self.nodes[source].frozen
            && self.nodes[at].stalled_until <= self.now
            && self.network.open(source, at);
        let path = self.network.connected(source, at) && self.agent_is_running(source) && self.agent_is_running(at);
        if !flows || !path {
            let now = self.now;
            let since = *self.nodes[at].stream.stalled.get_or_insert(now);
            if self.now - since > NET_TIMEOUT && !self.nodes[at].frozen && !self.paused[at] {
                self.drop_stream(at, true);
                self.try_attach(at, 100_000);
                return;
            }
            if !flows {
                if self.nodes[at].stream.next_retry <= now {
                    self.nodes[at].stream.next_retry = now + 20_000;
                    self.after(
                        20_000,
                        SimEvent::Stream {
                            node: at,
                            stream: number,
                        },
                    );
                }
                return;
            }
        } else {
            self.nodes[at].stream.stalled = None;
        }
        let now = self.now;
        let since = self.nodes[at].stream.last_byte.map_or(HEARTBEAT, |byte| now - byte);
        let moved = self.receive(at, source);
        if moved || since >= HEARTBEAT {
            self.nodes[at].stream.last_byte = Some(now);
        }
        if moved {
            self.acknowledge(at, source, number);
            let more = self.nodes[source].disk.end() > self.nodes[at].disk.received();
            if more {
                self.after(
                    500,
                    SimEvent::Stream {
                        node: at,
                        stream: number,
                    },
                );
            }
        }
        self.schedule_heartbeat(at, number);
    }

    fn schedule_heartbeat(&mut self, at: usize, number: u64) {
        // One pending transfer per heartbeat interval is enough; new transactions schedule their own.
        let now = self.now;
        let stream = &mut self.nodes[at].stream;
        if stream.last_byte == Some(now) {
            self.after(
                HEARTBEAT,
                SimEvent::Stream {
                    node: at,
                    stream: number,
                },
            );
        }
    }

    /// Appends the next batch to the relay log, and returns whether there was one.
    fn receive(&mut self, at: usize, source: usize) -> bool {
        let boot = match &self.nodes[at].server {
            Some(server) if server.io != IoThread::No => server.boot,
            _ => return false,
        };
        let from = self.nodes[at]
            .server
            .as_ref()
            .and_then(|server| server.io_pos)
            .unwrap_or(0);
        let binlog = &self.nodes[source].disk.binlog;
        let start = binlog.partition_point(|txn| txn.seq <= from);
        let batch: Vec<_> = binlog.iter().skip(start).take(BATCH).copied().collect();
        let Some(last) = batch.last().map(|txn| txn.seq) else {
            return false;
        };
        let id = self.nodes[at].id.clone();
        let member = self.raft.committed_state().ack_set.contains_key(&id);
        let node = &mut self.nodes[at];
        node.disk.received_outside_ack_set |= !member;
        node.disk.relay.extend(batch);
        if let Some(server) = &mut node.server {
            server.io_pos = Some(last);
            if server.applier {
                let wait = node.apply_time;
                self.after(wait, SimEvent::Apply { node: at, boot });
            }
        }
        true
    }

    fn acknowledge(&mut self, at: usize, source: usize, stream: u64) {
        let Some(boot) = self.nodes[source].server.as_ref().map(|server| server.boot) else {
            return;
        };
        let seq = self.nodes[at].disk.received();
        let wait = self.network.delay(&mut self.rng);
        self.after(
            wait,
            SimEvent::Ack {
                primary: source,
                boot,
                replica: at,
                stream,
                seq,
            },
        );
    }

    /// Delivers an acknowledgement to the primary's proxy, which forwards it only if the replica may acknowledge.
    pub(crate) fn ack(&mut self, primary: usize, boot: u64, replica: usize, stream: u64, seq: u64) {
        let node = &self.nodes[primary];
        if node.server.as_ref().is_none_or(|server| server.boot != boot) {
            return;
        }
        let gate = self.sabotage != Some(Sabotage::AckGateOff);
        if node.tunnels.get(&replica) != Some(&stream) && gate {
            return;
        }
        if !self.network.open(replica, primary) || !self.agent_is_running(primary) || node.frozen {
            self.after(
                20_000,
                SimEvent::Ack {
                    primary,
                    boot,
                    replica,
                    stream,
                    seq,
                },
            );
            return;
        }
        let passes = node.agent.proxy.ack_set.contains(&self.nodes[replica].id);
        if gate && !passes {
            return;
        }
        if self.healed.is_none() && self.rng.chance(self.config.lost_ack_permille) {
            // The connection breaks and loses the acknowledgement. The transactions that were received are not sent
            // again.
            self.cut_tunnel(primary, replica);
            return;
        }
        self.check_replica_ack(primary, replica, seq);
        self.acknowledged(primary, seq);
    }

    /// Closes the replica's end of a stream.
    pub(crate) fn drop_stream(&mut self, at: usize, notify_agent: bool) {
        let Some(source) = self.nodes[at].stream.source.take() else {
            return;
        };
        let stream = self.nodes[at].stream.number;
        self.nodes[at].stream.last_byte = None;
        self.nodes[at].stream.epoch = None;
        self.nodes[at].stream.stalled = None;
        if let Some(server) = &mut self.nodes[at].server
            && server.io == IoThread::Yes
        {
            server.io = IoThread::Connecting;
        }
        self.trace
            .log(self.now, || format!("m{}: stream {stream} ends", at + 1));
        let wait = self.network.delay(&mut self.rng);
        self.after(
            wait,
            SimEvent::TunnelClosed {
                primary: source,
                replica: at,
                stream,
            },
        );
        if notify_agent && self.nodes[at].agent.machine.is_some() {
            let generation = self.nodes[at].agent.generation;
            self.after(
                100,
                SimEvent::Agent {
                    node: at,
                    generation,
                    event: Box::new(Event::Stream(None)),
                },
            );
        }
    }

    pub(crate) fn tunnel_closed(&mut self, primary: usize, replica: usize, stream: u64) {
        if self.nodes[primary].tunnels.get(&replica) == Some(&stream) {
            self.nodes[primary].tunnels.remove(&replica);
        }
    }

    /// Closes a tunnel at the primary's proxy. The replica notices after a network delay.
    pub(crate) fn cut_tunnel(&mut self, primary: usize, replica: usize) {
        let Some(stream) = self.nodes[primary].tunnels.remove(&replica) else {
            return;
        };
        let wait = self.network.delay(&mut self.rng);
        self.after(wait, SimEvent::StreamBroken { node: replica, stream });
    }

    pub(crate) fn stream_broken(&mut self, at: usize, stream: u64) {
        let state = &self.nodes[at].stream;
        let Some(source) = state.source.filter(|_| state.number == stream) else {
            return;
        };
        if self.network.open(source, at) {
            self.drop_stream(at, true);
            self.try_attach(at, 100_000);
        } else {
            self.after(40_000, SimEvent::StreamBroken { node: at, stream });
        }
    }

    /// Closes all tunnels of a primary. If that happens `silently`, as when its host fails, the replicas are not
    /// notified.
    pub(crate) fn cut_tunnels(&mut self, primary: usize, silently: bool) {
        let replicas: Vec<usize> = self.nodes[primary].tunnels.keys().copied().collect();
        for replica in replicas {
            if silently {
                self.nodes[primary].tunnels.remove(&replica);
            } else {
                self.cut_tunnel(primary, replica);
            }
        }
    }
}
