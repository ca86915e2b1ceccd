//! The main event loop, or core task. It owns the state machines, feeds them events and executes their effects.
//!
//! There is one state machine for each MariaDB cluster, and one for the decisions that belong to no cluster, such as
//! the log format.

mod lead;
mod perform;
mod suspend;

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use quorate_api::clock::Clock;
use quorate_api::link::ToSupervisor;
use quorate_api::tls::{PeerName, Role};
use quorate_model::cluster::RECORD_FORMAT;
use quorate_model::mariadb::VoterView;
use quorate_model::{ClusterId, DiskSpace, Moment, NodeId, OperationId, RouterId};
use quorate_raft::Node;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{MissedTickBehavior, interval};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::info;

use crate::config::{Config, PeerConfig};
use crate::error::Error;
use crate::group::Group;
use crate::link::{LinkEvent, LiveLink};
use crate::mariadb::controllers::ClusterControllers;
use crate::mariadb::machine::{Denied, Done, Event, OperatorRequest, ProposalOutcome, Request, RequestId};
use crate::metric;
use crate::runner::Leadership;
use crate::stragglers::LaggingVoters;
use crate::tier::TierRequest;

use suspend::SuspendDetector;

/// The capacity of the input queue. Senders wait when it is full.
pub(crate) const INPUTS_MAX: usize = 1024;
/// The interval between the machines' ticks.
const TICK: Duration = Duration::from_millis(50);

/// The ticks between updates of the gauges and checks of the leader's connectivity.
const OBSERVE_TICKS: u64 = 20;

/// An input of the core task.
pub(crate) enum Input {
    /// A link came up, went down or delivered a frame.
    Link(LinkEvent),
    /// This supervisor is the confirmed leader, and has applied all entries of earlier terms.
    Leading {
        /// The term.
        term: u64,
    },
    /// A proposal ended.
    Proposed {
        /// The proposal's cluster.
        cluster: ClusterId,
        /// The command's key.
        key: OperationId,
        /// The outcome.
        outcome: ProposalOutcome,
    },
    /// An operator's request for one cluster.
    Request {
        /// The cluster.
        cluster: ClusterId,
        /// The operator.
        by: String,
        /// The request.
        request: Request,
        /// The channel for the reply.
        answer: oneshot::Sender<Result<Done, Denied>>,
    },
    /// An operator's request for the tier.
    RequestTier {
        by: String,
        request: TierRequest,
        answer: oneshot::Sender<Result<Done, Denied>>,
    },
    /// The space on the disk that holds the log.
    Disk(DiskSpace),
    /// A write to that disk has not returned for seconds. The next measurement ends it.
    DiskHangs,
    /// Another task needs access to the machines.
    Inspect(Inspect),
}

/// A closure that runs on the core task with access to the machines.
pub(crate) type Inspect = Box<dyn FnOnce(&mut ClusterControllers, Moment) + Send>;

/// This supervisor's view of each cluster (which agents it reaches, and its own health), for its peers. The number
/// distinguishes a new view from one already sent. The tier's view has the empty id.
pub(crate) type Views = BTreeMap<ClusterId, (u64, VoterView)>;

/// The key of a connection. Agent and router names are unique only within their cluster.
pub(crate) type LinkKey = (Option<ClusterId>, PeerName);

impl fmt::Debug for Input {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Link(_) => "Link",
            Self::Leading { .. } => "Leading",
            Self::Proposed { .. } => "Proposed",
            Self::Request { .. } | Self::RequestTier { .. } => "Ask",
            Self::Disk(_) | Self::DiskHangs => "Disk",
            Self::Inspect(_) => "Look",
        })
    }
}

/// The owner of the machines.
#[derive(Debug)]
pub(crate) struct Core {
    /// This supervisor's id.
    me: String,
    /// The controller of each cluster.
    controllers: ClusterControllers,
    /// The Raft term in which this supervisor leads.
    term: Option<u64>,
    /// The Raft node.
    node: Node,
    /// The configured supervisors.
    peers: Vec<PeerConfig>,
    /// The input queue.
    inputs: mpsc::Receiver<Input>,
    /// The sender with which spawned tasks report their results.
    input_sender: mpsc::Sender<Input>,
    /// The views to send to the other supervisors.
    views: watch::Sender<Views>,
    /// The leadership, for the threads of Redis and SeaweedFS clusters.
    confirmed: watch::Sender<Leadership>,
    /// Tracks the spawned tasks.
    tasks: TaskTracker,
    /// The data directory, for error messages.
    data_dir: PathBuf,
    /// The clusters of the configuration file.
    declared: Vec<ClusterId>,
    /// The live connections.
    live: BTreeMap<LinkKey, LiveLink>,
    /// The reply channels of pending requests.
    answers: BTreeMap<RequestId, oneshot::Sender<Result<Done, Denied>>>,
    /// Detects a suspend of the host.
    suspend_detector: SuspendDetector,
    /// The last request id.
    last_request_id: RequestId,
    /// Consecutive checks that found another supervisor better connected than this leader.
    better_peer_checks: u32,
    lagging_voters: LaggingVoters,
    /// Ticks so far.
    ticks: u64,
}

impl Core {
    /// Creates the core. `input_sender` and `inputs` are the two ends of its input queue.
    pub(crate) fn new(
        config: &Config,
        node: &Node,
        controllers: ClusterControllers,
        (input_sender, inputs): (mpsc::Sender<Input>, mpsc::Receiver<Input>),
        views: watch::Sender<Views>,
        confirmed: watch::Sender<Leadership>,
        tasks: &TaskTracker,
    ) -> Self {
        Self {
            me: config.id.clone(),
            controllers,
            term: None,
            node: node.clone(),
            peers: config.peers.clone(),
            inputs,
            input_sender,
            views,
            confirmed,
            tasks: tasks.clone(),
            data_dir: config.data_dir.clone(),
            declared: config.cluster_ids().map(ClusterId::from).collect(),
            live: BTreeMap::new(),
            answers: BTreeMap::new(),
            suspend_detector: SuspendDetector::new(Clock.now()),
            last_request_id: 0,
            better_peer_checks: 0,
            lagging_voters: LaggingVoters::default(),
            ticks: 0,
        }
    }

    /// Runs until `stop` or a fatal error.
    ///
    /// # Errors
    /// Raft has stopped, or the state belongs to another deployment.
    pub(crate) async fn run(mut self, stop: CancellationToken) -> Result<(), Error> {
        let mut applied = self.node.watch_state();
        let mut leadership = self.node.leadership();
        let mut unsupported_entry = self.node.unsupported_entry();
        unsupported_entry.mark_changed();
        applied.mark_changed();
        leadership.mark_changed();
        let mut tick = interval(TICK);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                () = stop.cancelled() => return Ok(()),
                changed = leadership.changed() => {
                    changed.map_err(|_| Error::RaftStopped)?;
                    let now = *leadership.borrow_and_update();
                    self.on_leadership_change(now)?;
                }
                changed = applied.changed() => {
                    changed.map_err(|_| Error::RaftStopped)?;
                    let tier = applied.borrow_and_update().state.clone();
                    self.applied(&tier)?;
                }
                changed = unsupported_entry.changed() => {
                    changed.map_err(|_| Error::RaftStopped)?;
                    let first = unsupported_entry.borrow_and_update().as_ref().map(ToString::to_string);
                    self.feed_all(&Event::UndecodableLog(first));
                }
                input = self.inputs.recv() => match input {
                    Some(input) => self.input(input),
                    None => return Ok(()),
                },
                _ = tick.tick() => self.tick(),
            }
        }
    }

    fn tick(&mut self) {
        self.report_quorum_ack();
        self.feed_all(&Event::Tick { unix: Clock.unix() });
        if self.ticks.is_multiple_of(OBSERVE_TICKS) {
            self.transfer_if_poorly_connected();
            let group = Group::read(&self.me, &self.peers, &self.node);
            if let Some(raft) = self.node.metrics() {
                self.lagging_voters.note(&raft);
            }
            self.report_raft_status(&group);
            for machine in self.controllers.machines() {
                metric::observe(machine, group.clone(), Clock.now());
            }
            if !self.controllers.has_mariadb() {
                metric::observe_tier(self.controllers.tier(), group, Clock.now());
            }
            self.controllers.engines().export();
        }
        self.ticks += 1;
    }

    /// Feeds an event to a cluster's machine and executes the effects.
    fn feed(&mut self, cluster: &ClusterId, event: Event) {
        // The cluster may have been removed meanwhile.
        let Some(controller) = self.controllers.get_mut(cluster) else {
            return;
        };
        let effects = controller.machine.handle(Clock.now(), event);
        for effect in effects {
            self.perform(cluster, effect);
        }
    }

    fn feed_tier(&mut self, event: Event) {
        for effect in self.controllers.tier_mut().handle(Clock.now(), event) {
            self.perform(&ClusterId::default(), effect);
        }
    }

    /// A router belongs to a MariaDB cluster, or else to the tier.
    fn feed_from_router(&mut self, cluster: &ClusterId, event: Event) {
        if self.controllers.get(cluster).is_some() {
            self.feed(cluster, event);
        } else {
            self.feed_tier(event);
        }
    }

    /// Feeds an event about the supervisors to every machine.
    fn feed_all(&mut self, event: &Event) {
        self.feed_tier(event.clone());
        for cluster in self.controllers.ids() {
            self.feed(&cluster, event.clone());
        }
    }

    fn input(&mut self, input: Input) {
        match input {
            Input::Link(event) => self.link(event),
            Input::Leading { term } => self.on_leadership_confirmed(term),
            Input::Proposed { cluster, key, outcome } => {
                let done = Event::ProposalDone { key, outcome };
                self.feed_tier(done.clone());
                self.feed(&cluster, done);
            }
            Input::RequestTier { by, request, answer } => {
                self.last_request_id += 1;
                self.answers.insert(self.last_request_id, answer);
                let effect = self
                    .controllers
                    .tier_mut()
                    .request(Clock.now(), self.last_request_id, by, request);
                self.perform(&ClusterId::default(), effect);
            }
            Input::Request {
                cluster,
                by,
                request,
                answer,
            } => {
                self.last_request_id += 1;
                let id = self.last_request_id;
                self.answers.insert(id, answer);
                self.feed(&cluster, Event::Request(OperatorRequest { id, by, request }));
            }
            Input::Disk(space) => self.feed_all(&Event::Disk(space)),
            Input::DiskHangs => self.feed_all(&Event::DiskHangs),
            Input::Inspect(inspect) => inspect(&mut self.controllers, Clock.now()),
        }
    }

    fn link(&mut self, event: LinkEvent) {
        match event {
            LinkEvent::Up { cluster, peer, live } => {
                info!(%cluster, %peer, "link up");
                let key = link_key(&cluster, &peer);
                let replaces = self.live.get(&key).is_some_and(|old| !live.is_same_process(old));
                self.live.insert(key, live);
                if replaces {
                    let replaced = Event::ConnectionReplaced { peer: peer.to_string() };
                    if peer.role == Role::Supervisor {
                        self.feed_all(&replaced);
                    } else if matches!(peer.role, Role::Agent | Role::Router) {
                        self.feed(&cluster, replaced);
                    }
                }
                metric::links(self.live.len());
                if let Some(node) = agent(&peer) {
                    self.feed(&cluster, Event::AgentConnected { node });
                }
            }
            LinkEvent::Down {
                cluster,
                peer,
                id,
                reset,
            } => {
                let key = link_key(&cluster, &peer);
                // Ignore the end of a connection that was already replaced.
                if self.live.get(&key).is_none_or(|live| live.id != id) {
                    return;
                }
                info!(%cluster, %peer, reset, "link down");
                self.live.remove(&key);
                metric::links(self.live.len());
                if let Some(node) = agent(&peer) {
                    self.feed(&cluster, Event::AgentDisconnected { node, reset });
                } else if peer.role == Role::Router && reset {
                    self.feed_from_router(&cluster, Event::RouterLeft(RouterId::new(&peer.name)));
                } else {
                    self.controllers.engines().disconnected(cluster.as_str(), peer);
                }
            }
            LinkEvent::Frame { cluster, frame } => self.frame(&cluster, frame),
        }
    }

    fn frame(&mut self, cluster: &ClusterId, frame: ToSupervisor) {
        match frame {
            ToSupervisor::Agent(report) => self.feed(cluster, Event::Report(report)),
            ToSupervisor::Router(report) => self.feed_from_router(cluster, Event::RouterReport(report)),
            ToSupervisor::Tier(view) => self.feed_tier(Event::VoterView(view)),
            ToSupervisor::Declarations(declarations) => self.controllers.tier_mut().declare(declarations),
            ToSupervisor::Inference(report) => self.controllers.tier_mut().inference.receive(Clock.now(), report),
            ToSupervisor::S3(report) => self.controllers.tier_mut().s3_routers.receive(Clock.now(), report),
            ToSupervisor::Voter(view) => {
                // Older supervisors send no view of the tier.
                if view.max_format < RECORD_FORMAT {
                    self.feed_tier(Event::VoterView(view.clone()));
                }
                self.controllers.record_peer_view(&view, Clock.now());
                self.feed(&view.cluster.clone(), Event::VoterView(view));
            }
            // The links deliver these to their clusters' threads.
            ToSupervisor::Redis(_)
            | ToSupervisor::Seaweedfs(_)
            | ToSupervisor::RedisAgent(_)
            | ToSupervisor::SeaweedfsAgent(_)
            | ToSupervisor::Clients(_)
            | ToSupervisor::Records(_)
            | ToSupervisor::Restart(_)
            | ToSupervisor::Backup(_) => {}
        }
    }
}

fn link_key(cluster: &ClusterId, peer: &PeerName) -> LinkKey {
    let cluster = (peer.role != Role::Supervisor).then(|| cluster.clone());
    (cluster, peer.clone())
}

fn agent(peer: &PeerName) -> Option<NodeId> {
    (peer.role == Role::Agent).then(|| NodeId::new(&peer.name))
}
