//! Faults of SeaweedFS servers, and operators' requests.

use quorate_model::seaweedfs::{FailureDomain, Goal, Policy, PolicyEdit, Task};
use quorate_supervisor::runner::Operation;
use quorate_supervisor::seaweedfs::Request;

use super::Seaweedfs;
use super::model::address;
use super::servers::{BUCKETS, Master};
use crate::tier::{Cluster, SECOND, VOTERS, World, host};

/// A fault of one volume server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    /// It is killed and stays down.
    Kill,
    /// It is killed during a write, and restarts with a torn copy.
    CrashDuringWrite,
    /// It restarts with an empty disk.
    LoseDisk,
    /// The server is frozen, and its agent reacts.
    Freeze,
    /// Server and agent are frozen.
    FreezeMachine,
    /// Its disk takes seconds for each write, while it keeps answering.
    SlowDisk,
    /// Its host loses a quarter of the packets to and from the other volume servers.
    PacketLoss,
    /// The link to the next volume server drops every packet.
    BrokenLink,
}

impl World<Seaweedfs> {
    /// Injects a fault.
    pub fn inject(&mut self, at: usize, fault: Fault) {
        let (tier, servers) = (&mut self.tier, &mut self.cluster.servers);
        tier.log(|| format!("FAULT {}: {fault:?}", address(at)));
        let (server, restart) = (&mut servers.model.servers[at], tier.now + SECOND + tier.span());
        match fault {
            Fault::Kill => {}
            Fault::CrashDuringWrite => server.tear(server.copies.keys().next().copied().unwrap_or(0)),
            Fault::LoseDisk => server.copies.clear(),
            Fault::SlowDisk => {
                servers.machines[at].has_slow_disk = true;
                return;
            }
            Fault::PacketLoss => {
                servers.machines[at].loses_packets = true;
                return;
            }
            Fault::BrokenLink => {
                servers.machines[at].has_broken_link = true;
                return;
            }
            Fault::Freeze | Fault::FreezeMachine => {
                servers.machines[at].is_frozen = true;
                servers.machines[at].is_agent_frozen |= fault == Fault::FreezeMachine;
                return;
            }
        }
        servers.kill(tier, at, (fault != Fault::Kill).then_some(restart));
    }

    /// The masters elect a leader, with which the volume servers register one by one.
    pub fn elect_master(&mut self) {
        self.tier.log(|| "FAULT the masters elect a new leader".to_owned());
        let servers = &mut self.cluster.servers;
        servers.master = Master {
            highest_id: servers.master.highest_id,
            warm_at: self.tier.now + 15 * SECOND,
            ..Master::default()
        };
        servers
            .machines
            .iter_mut()
            .for_each(|machine| machine.last_heartbeat = None);
    }

    /// Requests a policy with a minimum of two copies.
    pub fn set_policy(&mut self, bucket: &str, copies: usize) -> u64 {
        let policy = Some(Policy {
            copies,
            minimum: 2,
            failure_domain: FailureDomain::Servers,
            grace_s: None,
            rate_mib: None,
        });
        self.tier.submit(Operation::Engine(Request::Policy(PolicyEdit::Bucket {
            collection: bucket.to_owned(),
            policy,
        })))
    }

    /// Requests a job.
    pub fn start_job(&mut self, goal: Goal) -> u64 {
        let task = Task {
            scrub_from: (goal == Goal::Scrub).then_some(0),
            goal,
            rate_mib: None,
        };
        self.tier.submit(Operation::Engine(Request::Start(task)))
    }

    pub(super) fn random_fault(&mut self) {
        let Self { tier, cluster } = self;
        let count = cluster.servers.machines.len();
        let (at, span) = (tier.rng.index(count), tier.span());
        let may_drain = count > 3 && tier.record().jobs.is_empty();
        // A copy is destroyed only while all others are intact.
        let is_healthy = cluster.unhealthy(tier).is_none();
        match tier.rng.below(if is_healthy { 18 } else { 14 }) {
            0 => self.inject(at, Fault::Freeze),
            1 => {
                let fault = [Fault::SlowDisk, Fault::PacketLoss, Fault::BrokenLink][tier.rng.index(3)];
                self.inject(at, fault);
                self.run_for(3 * span);
            }
            2 => self.inject(at, Fault::FreezeMachine),
            3 => tier.isolate(&[host(at)], 2 * span),
            4 => tier.partition(&[host(at)], &Vec::from_iter(0..=at % VOTERS), span),
            5 => self.elect_master(),
            6 => _ = self.set_policy(BUCKETS[at % BUCKETS.len()], 3),
            7 => {
                _ = tier.submit(Operation::Maintenance {
                    node: address(at),
                    on: true,
                    duration: None,
                });
            }
            8 if may_drain => _ = self.start_job(Goal::Drain(address(at))),
            8 | 9 => {
                _ = self.start_job(if span.is_multiple_of(2) {
                    Goal::Repair
                } else {
                    Goal::Scrub
                });
            }
            kind @ 10..14 => {
                self.inject(at, Fault::Kill);
                if kind == 10 {
                    self.inject((at + 1) % count, Fault::Kill);
                }
                self.run_for(3 * SECOND + span);
            }
            14 | 15 => self.inject(at, Fault::CrashDuringWrite),
            _ => self.inject(at, Fault::LoseDisk),
        }
    }
}
