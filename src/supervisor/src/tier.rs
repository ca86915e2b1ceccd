//! The decisions that belong to no cluster: the log format, the supervisors' health and the removal of records. No IO.
//!
//! Inputs: Raft events, the peers' views (periodic reports of their health) and declarations, and operators' requests.
//! Rule: the log format is raised once all supervisors have supported it for the rollback window, which a new tier
//! skips. Invariant: a cluster's record is removed only if a majority has declared its configuration and no declaration
//! contains the cluster.
//!
//! Records need at least the log format `RECORD_FORMAT`; below it, removing one is denied as `NotReplicated`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use quorate_api::link::Declarations;
use quorate_model::cluster::{EngineKind, RECORD_FORMAT, RecordChange};
use quorate_model::mariadb::{PLANNER, RouterReport, Timestamped, VoterView};
use quorate_model::{Change, ClusterId, Finding, FindingCode, Moment, RouterId, Severity, SupervisorId, Tier, backup};

use crate::inference::{self, Inference};
use crate::mariadb::machine::{Done, Effect, Event};
use crate::runner::{
    Authority, Completion, Denied, FormatNegotiation, Health, NewCommand, Proposals, RequestId, Settings, Voter,
    config_differs_finding,
};
use crate::s3_routers::S3Routers;

/// A little less than eight ticks.
const VIEW_EVERY: Duration = Duration::from_millis(390);
/// How long the clusters of a new tier wait for its format. Peers normally link within one second.
const BOOTSTRAP_TIMEOUT: Duration = Duration::from_secs(3);
/// A silent router is forgotten after this time.
const ROUTER_TTL: Duration = Duration::from_secs(60);

/// An operator's request that concerns the tier.
#[derive(Debug, Clone)]
pub(crate) enum TierRequest {
    /// An event that only records an operator's action.
    Note { what: String, why: String },
    /// Delete the record of a Redis or SeaweedFS cluster that is no longer configured.
    Remove {
        engine: EngineKind,
        name: String,
        why: String,
    },
}

/// One supervisor's decisions about the tier.
#[derive(Debug)]
pub(crate) struct TierMachine {
    tier: Arc<Tier>,
    authority: Authority,
    proposals: Proposals<Option<RequestId>>,
    health: Health,
    peers: BTreeMap<SupervisorId, Timestamped<VoterView>>,
    /// The Redis and SeaweedFS clusters in each supervisor's configuration file, including this one's.
    declared: BTreeMap<SupervisorId, BTreeSet<(EngineKind, String)>>,
    routers: BTreeMap<RouterId, Timestamped<RouterReport>>,
    pub(crate) inference: Inference,
    pub(crate) s3_routers: S3Routers,
    negotiation: FormatNegotiation,
    rollback_window: Duration,
    /// When this supervisor became the leader of an empty tier. Such a tier has no earlier version to roll back to.
    bootstrapped_at: Option<Moment>,
    view_due: Moment,
}

impl Voter for TierMachine {
    fn authority(&self) -> &Authority {
        &self.authority
    }

    fn health(&self) -> &Health {
        &self.health
    }

    fn peers(&self) -> &BTreeMap<SupervisorId, Timestamped<VoterView>> {
        &self.peers
    }

    fn proposed_since(&self) -> Option<Moment> {
        self.proposals.in_flight().map(|proposal| proposal.since)
    }
}

impl TierMachine {
    pub(crate) fn new(settings: Settings, rollback_window: Duration, now: Moment) -> Self {
        Self {
            tier: Arc::default(),
            proposals: Proposals::new(&settings, "t", now),
            authority: Authority::new(settings),
            health: Health {
                started: now,
                ..Health::default()
            },
            peers: BTreeMap::new(),
            declared: BTreeMap::new(),
            routers: BTreeMap::new(),
            negotiation: FormatNegotiation::default(),
            inference: Inference::default(),
            s3_routers: S3Routers::default(),
            rollback_window,
            bootstrapped_at: None,
            view_due: now,
        }
    }

    /// The routers that belong to no MariaDB cluster.
    pub(crate) const fn routers(&self) -> &BTreeMap<RouterId, Timestamped<RouterReport>> {
        &self.routers
    }

    /// Whether clusters must wait with their first commit. After it, the next leader could not tell that the tier is new.
    pub(crate) fn is_bootstrapping(&self, now: Moment) -> bool {
        self.is_new() && self.bootstrapped_at.is_some_and(|at| now.since(at) < BOOTSTRAP_TIMEOUT)
    }

    fn is_new(&self) -> bool {
        self.bootstrapped_at.is_some() && self.tier.format == 0
    }

    /// Takes the events that concern the supervisors, and ignores the others.
    pub(crate) fn handle(&mut self, now: Moment, event: Event) -> Vec<Effect> {
        let mut effects = Vec::new();
        match event {
            Event::Leadership { leading, term } => effects.extend(self.set_term(now, leading.then_some(term))),
            Event::QuorumAcked { age } => {
                self.authority.acknowledge(now, age);
            }
            Event::VoterView(mut view) => {
                view.disk = view.disk.or_else(|| self.peers.get(&view.voter)?.value.disk);
                self.peers
                    .insert(view.voter.clone(), Timestamped { at: now, value: view });
            }
            Event::RouterReport(value) => drop(
                self.routers
                    .insert(value.router.clone(), Timestamped { at: now, value }),
            ),
            Event::RouterLeft(router) => drop(self.routers.remove(&router)),
            Event::Disk(space) => (self.health.disk, self.health.disk_hangs) = (Some(space), false),
            Event::DiskHangs => self.health.disk_hangs = true,
            Event::UndecodableLog(why) => self.health.outdated = why,
            Event::RaftStatusChanged(raft_status) if raft_status != self.health.raft_status => {
                (self.health.raft_status, self.view_due) = (raft_status, now);
            }
            Event::ProposalDone { key, outcome } => match self.proposals.complete(now, &key, outcome) {
                Completion::Pending => {}
                Completion::Committed => effects.extend(self.finish_if_applied()),
                Completion::Failed(request, denied) => effects.extend(deny(request, denied)),
            },
            Event::Tick { unix } => self.proposals.tick(now, unix),
            _ => {}
        }
        if now >= self.view_due {
            self.view_due = now.after(VIEW_EVERY);
            self.routers.retain(|_, seen| now.since(seen.at) <= ROUTER_TTL);
            effects.push(Effect::View(self.own_view(now)));
        }
        effects.extend(self.negotiate(now));
        effects.extend(self.announce_inference(now));
        effects
    }

    pub(crate) fn applied(&mut self, tier: Arc<Tier>) -> Option<Effect> {
        self.tier = tier;
        self.finish_if_applied()
    }

    pub(crate) fn declare(&mut self, declarations: Declarations) {
        let redis = declarations.redis.into_keys().map(|name| (EngineKind::Redis, name));
        let seaweedfs = declarations
            .seaweedfs
            .into_keys()
            .map(|name| (EngineKind::Seaweedfs, name));
        let backup = declarations
            .backup
            .map(|_| (EngineKind::Backup, backup::NAME.to_owned()));
        self.declared
            .insert(declarations.voter, redis.chain(seaweedfs).chain(backup).collect());
    }

    pub(crate) fn request(&mut self, now: Moment, id: RequestId, by: String, request: TierRequest) -> Effect {
        match self.change_for(now, request) {
            Ok((cluster, change)) => Effect::Propose(self.proposals.start(
                now,
                NewCommand {
                    key: None,
                    cluster,
                    by,
                    change,
                },
                Some(id),
            )),
            Err(denied) => Effect::Answer {
                request: id,
                answer: Err(denied),
            },
        }
    }

    /// A configured cluster cannot be removed: it would be declared again without the facts that keep it safe.
    pub(crate) fn check_removal(&self, engine: EngineKind, name: &str) -> Result<(), Denied> {
        if self.tier.format < RECORD_FORMAT {
            return Err(Denied::NotReplicated);
        }
        let cluster = (engine, name.to_owned());
        let holders: Vec<&str> = self.declarers(&cluster).map(SupervisorId::as_str).collect();
        if !holders.is_empty() {
            return Err(Denied::PreconditionFailed {
                why: format!(
                    "{engine} cluster `{name}` is still configured for {}",
                    holders.join(", ")
                ),
                hint: format!(
                    "delete `{}.{name}` from the supervisors' configuration, restart them in turn, and repeat",
                    engine.as_str()
                ),
            });
        }
        if (self.declared.len() * 2) <= self.authority.settings.supervisors {
            return Err(Denied::NoQuorum);
        }
        if !self.stored().any(|stored| stored == cluster) {
            return Err(Denied::Unknown {
                what: "cluster",
                name: cluster.1,
            });
        }
        Ok(())
    }

    /// A finding for each cluster that this supervisor's file lacks, with the cluster's name.
    pub(crate) fn findings(&self) -> Vec<(String, Finding)> {
        let known: BTreeSet<_> = self.declared.values().flatten().cloned().chain(self.stored()).collect();
        let missing = known
            .iter()
            .filter(|cluster| self.declarers(cluster).all(|voter| voter != self.me()));
        let finding = |cluster @ (engine, name): &(EngineKind, String)| match config_differs_finding(
            *engine,
            name,
            self.me(),
            self.declarers(cluster),
        ) {
            Some(finding) => Finding {
                lost_guarantee: format!("availability: the cluster is not supervised while {} leads", self.me()),
                ..finding
            },
            None => Finding {
                code: FindingCode::ConfigOrphaned,
                severity: Severity::Notice,
                problem: format!("{engine} cluster `{name}` has stored state, but is no longer configured"),
                lost_guarantee: "none, unless it still runs: it is not supervised".to_owned(),
                remedy: format!("configure it again, or run `quorate cluster remove {name}`"),
            },
        };
        missing.map(|cluster| (cluster.1.clone(), finding(cluster))).collect()
    }

    fn declarers<'a>(&'a self, cluster: &'a (EngineKind, String)) -> impl Iterator<Item = &'a SupervisorId> {
        let holders = self
            .declared
            .iter()
            .filter(move |(_, clusters)| clusters.contains(cluster));
        holders.map(|(voter, _)| voter)
    }

    fn stored(&self) -> impl Iterator<Item = (EngineKind, String)> {
        let redis = self.tier.redis_records.keys().chain(self.tier.redis.keys());
        let seaweedfs = self
            .tier
            .seaweedfs_records
            .keys()
            .map(|name| (EngineKind::Seaweedfs, name.to_string()));
        redis.map(|name| (EngineKind::Redis, name.to_string())).chain(seaweedfs)
    }

    fn change_for(&self, now: Moment, request: TierRequest) -> Result<(ClusterId, Change), Denied> {
        self.authority.check(now)?;
        if !self.proposals.is_ready(now) {
            return Err(Denied::Busy);
        }
        match request {
            TierRequest::Note { what, why } => Ok((ClusterId::default(), Change::Noted { what, why })),
            TierRequest::Remove { engine, name, why } => {
                self.check_removal(engine, &name)?;
                let why = Some(why);
                let change = if engine == EngineKind::Redis {
                    Change::Redis {
                        change: Box::new(RecordChange::Removed),
                        why,
                    }
                } else {
                    Change::Seaweedfs {
                        change: Box::new(RecordChange::Removed),
                        why,
                    }
                };
                Ok((ClusterId::new(name), change))
            }
        }
    }

    fn set_term(&mut self, now: Moment, term: Option<u64>) -> Option<Effect> {
        if !self.authority.set_term(term) {
            return None;
        }
        self.negotiation = FormatNegotiation::default();
        if term.is_some() && self.tier.is_empty() {
            self.bootstrapped_at = Some(now);
        }
        deny(self.proposals.reset()?, Denied::LeadershipLost)
    }

    fn finish_if_applied(&mut self) -> Option<Effect> {
        let (index, proposal) = self.proposals.finish_if_applied(self.tier.index, |_| None)?;
        let epoch = self
            .tier
            .clusters
            .values()
            .next()
            .map(|cluster| cluster.epoch())
            .unwrap_or_default();
        Some(Effect::Answer {
            request: proposal.data?,
            answer: Ok(Done::Committed {
                operation: proposal.key,
                epoch,
                index,
            }),
        })
    }

    fn announce_inference(&mut self, now: Moment) -> Option<Effect> {
        if !self.proposals.is_ready(now) {
            return None;
        }
        // Followers keep track too, so that a new leader reports the end of an outage.
        let (what, why) = self
            .inference
            .next_event(now)
            .filter(|_| self.may_act(now) && !self.tier.is_empty())?;
        let command = NewCommand {
            key: None,
            cluster: ClusterId::default(),
            by: inference::AUTHOR.to_owned(),
            change: Change::Noted { what, why },
        };
        Some(Effect::Propose(self.proposals.start(now, command, None)))
    }

    fn negotiate(&mut self, now: Moment) -> Option<Effect> {
        if self.on_older_build().next().is_some() {
            self.bootstrapped_at = None;
        }
        if !self.may_act(now) || !self.proposals.is_ready(now) {
            return None;
        }
        // Formats 1 and 2 are committed for each MariaDB cluster.
        let formats = self
            .tier
            .clusters
            .keys()
            .filter_map(|id| Some((self.tier.mariadb(id)?.format, id.clone())));
        let (committed, cluster) = formats
            .min()
            .unwrap_or_else(|| (self.tier.format, ClusterId::default()));
        let window = if self.is_new() {
            Duration::ZERO
        } else {
            self.rollback_window
        };
        let mut negotiation = std::mem::take(&mut self.negotiation);
        let format = negotiation.due(now, self, committed, window);
        self.negotiation = negotiation;
        let format = format.filter(|format| *format >= RECORD_FORMAT || !self.tier.clusters.is_empty())?;
        let command = NewCommand {
            key: None,
            cluster,
            by: PLANNER.to_owned(),
            change: Change::FormatRaised { format },
        };
        Some(Effect::Propose(self.proposals.start(now, command, None)))
    }
}

fn deny(request: Option<RequestId>, denied: Denied) -> Option<Effect> {
    request.map(|request| Effect::Answer {
        request,
        answer: Err(denied),
    })
}

#[cfg(test)]
#[path = "tier_test.rs"]
mod tests;
