//! The state of a MariaDB run, and its event loop.

use quorate_model::mariadb::{ClusterSpec, NodeSpec, Policy};
use quorate_model::{ClusterId, NodeId, RouterId, SupervisorId};

use super::config::Config;
use super::event::SimEvent;
use super::faults::PacketLoss;
use super::hosts::{Client, Node, RouterHost, SupervisorHost};
use super::ledger::{Oracle, Raft};
use super::links::{Dialler, Link};
use super::sabotage::Sabotage;
use crate::invariants;
use crate::kernel::Rng;
use crate::kernel::clock::{Clock, Micros};
use crate::kernel::network::Network;
use crate::kernel::queue::Queue;
use crate::kernel::trace::Trace;

/// The number of voting supervisors.
pub(crate) const VOTERS: usize = 3;

/// All hosts, the network, the event queue and the checks of one run.
///
/// Hosts are numbered with the nodes first, then the supervisors, then the routers.
pub(crate) struct World {
    pub(crate) now: Micros,
    queue: Queue<SimEvent>,
    pub(crate) rng: Rng,
    pub(crate) config: Config,
    pub(crate) sabotage: Option<Sabotage>,
    pub(crate) spec: ClusterSpec,
    pub(crate) nodes: Vec<Node>,
    pub(crate) supervisors: Vec<SupervisorHost>,
    pub(crate) routers: Vec<RouterHost>,
    pub(crate) clients: Vec<Client>,
    pub(crate) raft: Raft,
    pub(crate) network: Network,
    pub(crate) links: Vec<Link>,
    /// None if the agents do not probe their links.
    pub(crate) packet_loss: Option<PacketLoss>,
    /// For each host, whether its agent, supervisor or router is frozen.
    pub(crate) paused: Vec<bool>,
    /// Counts each host's freezes, so that the end of an earlier one does not thaw the current one.
    pub(crate) pauses: Vec<u64>,
    /// The events that are queued for each frozen process.
    pub(crate) backlog: Vec<Vec<SimEvent>>,
    pub(crate) oracle: Oracle,
    pub(crate) truth: invariants::Trace,
    pub(crate) trace: Trace,
    pub(crate) serial: u64,
    /// When all faults ended.
    pub(crate) healed: Option<Micros>,
    pub(crate) done: bool,
}

impl World {
    pub(crate) fn new(seed: u64, sabotage: Option<Sabotage>, trace: bool) -> Self {
        let mut rng = Rng::new(seed);
        let config = Config::draw(&mut rng);
        let spec = spec(&config, &mut rng);
        let hosts = config.nodes + VOTERS + config.routers;
        let clock = |rng: &mut Rng| {
            let drift = i64::try_from(rng.below(20_001)).unwrap_or(0) - 10_000;
            Clock::new(rng.range(1_000_000, 900_000_000), drift)
        };
        let nodes = (0..config.nodes)
            .map(|at| Node::new(at, clock(&mut rng), &mut rng))
            .collect();
        let supervisors = (0..VOTERS)
            .map(|at| SupervisorHost::new(SupervisorId::new(format!("s{}", at + 1)), clock(&mut rng)))
            .collect();
        let routers: Vec<RouterHost> = (0..config.routers)
            .map(|at| RouterHost::new(RouterId::new(format!("r{}", at + 1)), clock(&mut rng)))
            .collect();
        let clients = (0..config.clients)
            .map(|at| Client::new(at % config.routers, at % 3 == 2))
            .collect();
        let network = Network::new(hosts, &mut rng);
        let mut links = Vec::new();
        for supervisor in 0..VOTERS {
            links.extend((0..config.nodes).map(|node| Link::new(Dialler::Agent(node), supervisor)));
            links.extend((0..config.routers).map(|router| Link::new(Dialler::Router(router), supervisor)));
        }
        let mut world = Self {
            now: 0,
            queue: Queue::default(),
            rng,
            config,
            sabotage,
            spec,
            nodes,
            supervisors,
            routers,
            clients,
            raft: Raft::default(),
            network,
            links,
            packet_loss: None,
            paused: vec![false; hosts],
            pauses: vec![0; hosts],
            backlog: vec![Vec::new(); hosts],
            oracle: Oracle::default(),
            truth: invariants::Trace::default(),
            trace: Trace::new(trace),
            serial: 0,
            healed: None,
            done: false,
        };
        world.begin();
        world
    }

    fn begin(&mut self) {
        for node in 0..self.nodes.len() {
            let wait = self.rng.below(300_000);
            self.after(wait, SimEvent::AgentStart { node });
        }
        for supervisor in 0..VOTERS {
            let wait = self.rng.below(300_000);
            self.after(wait, SimEvent::SupervisorStart { supervisor });
        }
        for router in 0..self.routers.len() {
            let wait = self.rng.below(self.config.routers_start);
            self.after(wait, SimEvent::RouterStart { router });
        }
        for client in 0..self.clients.len() {
            let wait = 500_000 + self.rng.below(300_000);
            self.after(wait, SimEvent::Client { client, turn: 0 });
        }
        self.after(350_000, SimEvent::RaftHeartbeat);
        self.after(500_000, SimEvent::Check);
    }

    pub(crate) fn supervisor_host(&self, supervisor: usize) -> usize {
        self.nodes.len() + supervisor
    }

    pub(crate) fn router_host(&self, router: usize) -> usize {
        self.nodes.len() + VOTERS + router
    }

    pub(crate) fn node_of(&self, id: &NodeId) -> Option<usize> {
        self.nodes.iter().position(|node| node.id == *id)
    }

    /// A number that was never used before in this run.
    pub(crate) const fn unique(&mut self) -> u64 {
        self.serial += 1;
        self.serial
    }

    /// Schedules an event at the true time `at`, or now if that has passed.
    pub(crate) fn at(&mut self, at: Micros, sim_event: SimEvent) {
        self.queue.push(at.max(self.now), sim_event);
    }

    /// Schedules an event after `wait`.
    pub(crate) fn after(&mut self, wait: Micros, sim_event: SimEvent) {
        self.at(self.now + wait, sim_event);
    }

    /// Runs until the cluster has recovered, or until the first violation.
    pub(crate) fn run(&mut self) {
        while let Some((at, sim_event)) = self.queue.pop() {
            self.now = at;
            self.trace.record_event(at, &sim_event);
            self.dispatch(sim_event);
            if self.done || self.oracle.breach.is_some() {
                return;
            }
        }
    }

    fn dispatch(&mut self, sim_event: SimEvent) {
        match sim_event {
            SimEvent::AgentStart { node } => self.start_agent(node),
            SimEvent::Rebuilt { node, generation, job } => self.rebuilt(node, generation, job),
            SimEvent::Agent {
                node,
                generation,
                event,
            } => self.deliver_to_agent_if_current(node, generation, *event),
            SimEvent::AgentWake { node, generation } => self.wake_agent(node, generation),
            SimEvent::AgentObserve { node, generation } => self.observe(node, generation),
            SimEvent::AgentPersisted {
                node,
                generation,
                durable,
            } => self.persisted(node, generation, durable),
            SimEvent::Step {
                node,
                generation,
                boot,
                id,
                step,
            } => self.step(node, generation, boot, id, step),
            SimEvent::Probe {
                node,
                generation,
                probe,
            } => self.probe(node, generation, probe),
            SimEvent::ServerUp { node, boot } => self.server_up(node, boot),
            SimEvent::ServerDies { node, boot, exit } => self.server_dies(node, boot, exit),
            SimEvent::FreezeEnds { node, boot, step } => self.freeze_ends(node, boot, step),
            SimEvent::Apply { node, boot } => self.apply(node, boot),
            SimEvent::Attach { node, boot } => self.connect_stream(node, boot),
            SimEvent::Stream { node, stream } => self.advance_stream(node, stream),
            SimEvent::StreamBroken { node, stream } => self.stream_broken(node, stream),
            SimEvent::TunnelClosed {
                primary,
                replica,
                stream,
            } => self.tunnel_closed(primary, replica, stream),
            SimEvent::Ack {
                primary,
                boot,
                replica,
                stream,
                seq,
            } => self.ack(primary, boot, replica, stream, seq),
            SimEvent::Failsafe { from, to, tries, event } => self.failsafe(from, to, tries, *event),
            SimEvent::Fault(fault) => self.fault(&fault),
            SimEvent::Heal => self.heal(),
            SimEvent::Unpause { host, nonce } => self.unpause(host, nonce),
            SimEvent::ThawServer { node, nonce } => self.thaw_server(node, nonce),
            SimEvent::Check => self.check(),
            other => self.dispatch_other(other),
        }
    }

    fn dispatch_other(&mut self, sim_event: SimEvent) {
        match sim_event {
            SimEvent::SupervisorStart { supervisor } => self.start_supervisor(supervisor),
            SimEvent::Supervisor {
                supervisor,
                generation,
                event,
            } => self.deliver_to_supervisor_if_current(supervisor, generation, *event),
            SimEvent::SupervisorTick { supervisor, generation } => self.tick_supervisor(supervisor, generation),
            SimEvent::View { from, to, view } => self.deliver_view(from, to, *view),
            SimEvent::RouterStart { router } => self.start_router(router),
            SimEvent::Router {
                router,
                generation,
                event,
            } => self.deliver_to_router_if_current(router, generation, *event),
            SimEvent::RouterTick { router, generation } => self.tick_router(router, generation),
            SimEvent::RouterPersisted {
                router,
                generation,
                table,
            } => self.router_persisted(router, generation, *table),
            SimEvent::Dial { link } => self.dial(link),
            SimEvent::DeliverMessages { link, generation, up } => self.deliver_messages(link, generation, up),
            SimEvent::RaftHeartbeat => self.raft_heartbeat(),
            SimEvent::RaftAcked { term, sent } => self.raft_acked(term, sent),
            SimEvent::RaftCommit { term } => self.raft_commit(term),
            SimEvent::RaftApply {
                supervisor,
                generation,
                upto,
            } => self.raft_apply(supervisor, generation, upto),
            SimEvent::RaftLead {
                supervisor,
                generation,
                term,
            } => self.raft_lead(supervisor, generation, term),
            SimEvent::RaftStepDown {
                supervisor,
                generation,
                term,
            } => self.raft_step_down(supervisor, generation, term),
            SimEvent::Client { client, turn } => self.client(client, turn),
            SimEvent::ClientConnect {
                client,
                turn,
                node,
                epoch,
            } => self.client_connects(client, turn, node, epoch),
            SimEvent::ClientArrives {
                client,
                session,
                write,
                tries,
            } => self.deliver_request(client, session, write, tries),
            SimEvent::ClientAnswered {
                client,
                session,
                write,
                answer,
                tries,
            } => {
                self.deliver_reply(client, session, write, answer, tries);
            }
            SimEvent::ClientTimeout { client, turn } => self.client_timeout(client, turn),
            _ => {}
        }
    }
}

fn spec(config: &Config, rng: &mut Rng) -> ClusterSpec {
    let equal = rng.chance(700);
    ClusterSpec {
        cluster: ClusterId::new("sim"),
        name: "sim".to_owned(),
        nodes: (0..config.nodes)
            .map(|at| {
                let priority = if equal {
                    100
                } else {
                    50 + 50 * u32::try_from(at).unwrap_or(0)
                };
                let proxy_address = format!("m{}:1", at + 1);
                (
                    NodeId::new(format!("m{}", at + 1)),
                    NodeSpec {
                        door: proxy_address,
                        priority,
                    },
                )
            })
            .collect(),
        policy: Policy {
            routers_named_max: config.routers_named,
            ..Policy::default()
        },
    }
}
