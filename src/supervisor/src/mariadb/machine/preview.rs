//! Dry runs of operator requests, which are also the checks before a request is proposed.

use std::time::Duration;

use quorate_model::mariadb::{Phase, Rebuild, RouterReport, ServerState};
use quorate_model::{Epoch, Moment, NodeId};
use quorate_planner::{Refused, loss_precheck, rebuild_precheck, switchover_precheck};

use super::{Denied, Machine, RebuildPreview, SwitchoverPreview};

/// An agent that is silent for this long is considered stopped. Agents report several times a second.
const STOPPED_AFTER: Duration = Duration::from_secs(5);

impl Machine {
    /// What a switchover would do now, or why it cannot.
    pub(super) fn preview(
        &self,
        now: Moment,
        to: Option<&NodeId>,
        epoch: Option<Epoch>,
    ) -> Result<SwitchoverPreview, Denied> {
        if epoch.is_some_and(|epoch| epoch != self.state.epoch) {
            return Err(Denied::StaleEpoch {
                current: self.state.epoch,
            });
        }
        self.must_not_be_paused()?;
        to.map_or(Ok(()), |node| self.must_be_declared(node))?;
        let (Phase::Open, Some(from)) = (self.state.phase, &self.state.primary) else {
            return Err(Denied::NotOpen {
                phase: self.state.phase,
            });
        };
        let to = switchover_precheck(&self.state, &self.observed, now, to).map_err(precheck_denial)?;
        Ok(SwitchoverPreview {
            epoch: self.state.epoch,
            from: from.clone(),
            backlog: self.backlog(&to),
            to,
            freeze_limit: self.policy().freeze_limit,
        })
    }

    /// What a rebuild would do now, or why it cannot.
    pub(super) fn preview_rebuild(
        &self,
        now: Moment,
        node: &NodeId,
        from: Option<&NodeId>,
        unprotected: bool,
    ) -> Result<RebuildPreview, Denied> {
        self.must_not_be_paused()?;
        self.must_be_declared(node)?;
        from.map_or(Ok(()), |from| self.must_be_declared(from))?;
        if self.state.phase != Phase::Open && !unprotected {
            return Err(Denied::NotOpen {
                phase: self.state.phase,
            });
        }
        let from =
            rebuild_precheck(&self.state, &self.observed, now, node, from, unprotected).map_err(precheck_denial)?;
        Ok(RebuildPreview {
            epoch: self.state.epoch,
            node: node.clone(),
            bytes: self.data_bytes(&from),
            from,
            lost: None,
        })
    }

    /// The consequences of declaring a node lost now, or why that is refused.
    pub(super) fn preview_loss(&self, now: Moment, node: &NodeId) -> Result<RebuildPreview, Denied> {
        self.must_not_be_paused()?;
        self.must_be_declared(node)?;
        let loss = loss_precheck(&self.state, &self.observed, now, node).map_err(precheck_denial)?;
        Ok(RebuildPreview {
            epoch: self.state.epoch,
            node: node.clone(),
            bytes: self.data_bytes(&loss.next_primary),
            from: loss.next_primary,
            lost: Some(loss.known_lost),
        })
    }

    /// The steps that begin or end a node's maintenance.
    pub(super) fn preview_maintenance(&self, now: Moment, node: &NodeId, on: bool) -> Result<Vec<String>, Denied> {
        self.must_be_declared(node)?;
        if !self.state.supports_maintenance() {
            // `NotReplicated`: the Raft log does not use the format that this operation needs yet.
            return Err(Denied::NotReplicated);
        }
        quorate_planner::maintenance_precheck(&self.state, &self.observed, now, node, on).map_err(precheck_denial)
    }

    /// The size of a node's data directory, once it has been measured.
    fn data_bytes(&self, node: &NodeId) -> Option<u64> {
        let bytes = self.observed.report(node).map(|report| report.data_bytes);
        bytes.filter(|bytes| *bytes > 0)
    }

    /// Refuses the cluster's removal while agents still report: they would keep serving or replicating without
    /// supervision.
    pub(super) fn must_have_no_agents(&self, now: Moment) -> Result<(), Denied> {
        let nodes = self.observed.agents.keys();
        let is_reporting = |node: &&NodeId| {
            self.observed
                .silence(node, now)
                .is_some_and(|silence| silence < STOPPED_AFTER)
        };
        let running: Vec<&str> = nodes.filter(is_reporting).map(NodeId::as_str).collect();
        if running.is_empty() {
            return Ok(());
        }
        Err(Denied::PreconditionFailed {
            why: format!("agents of this cluster still run: {}", running.join(", ")),
            hint: "stop them first; their data stays where it is".to_owned(),
        })
    }

    /// Refuses the cluster's removal while routers have clients. Silent agents may only be partitioned from the
    /// supervisors, and still be serving.
    pub(super) fn must_be_unused(&self, now: Moment) -> Result<(), Denied> {
        let mut routers = self.observed.routers.iter();
        let used =
            routers.find(|(_, entry)| now.since(entry.at) <= RouterReport::AGE_MAX && entry.value.connections > 0);
        used.map_or(Ok(()), |(router, _)| {
            Err(Denied::PreconditionFailed {
                why: format!("router {router} still has clients of this cluster"),
                hint: "stop the applications or their routers first".to_owned(),
            })
        })
    }

    /// Refuses a rebuild that equals the committed one in its source and options.
    pub(super) fn must_be_new(&self, node: &NodeId, requested: (Option<&NodeId>, bool, bool)) -> Result<(), Denied> {
        let existing = self.state.rebuilds.get(node);
        let same =
            |existing: &Rebuild| (existing.source.as_ref(), existing.unprotected, existing.accept_loss) == requested;
        if !existing.is_some_and(same) {
            return Ok(());
        }
        Err(Denied::PreconditionFailed {
            why: format!("the rebuild of {node} has been agreed already"),
            hint: "`quorate status` shows the progress, and `quorate explain` what it waits for".to_owned(),
        })
    }

    pub(super) fn must_be_rebuilding(&self, node: &NodeId) -> Result<(), Denied> {
        self.must_be_declared(node)?;
        if self.state.rebuilds.contains_key(node) {
            return Ok(());
        }
        Err(Denied::PreconditionFailed {
            why: format!("{node} is not being rebuilt"),
            hint: "`quorate status` shows what is in progress".to_owned(),
        })
    }

    fn must_not_be_paused(&self) -> Result<(), Denied> {
        self.state.paused.as_ref().map_or(Ok(()), |pause| {
            Err(Denied::Paused {
                by: pause.by.clone(),
                why: pause.why.clone(),
            })
        })
    }

    pub(super) fn must_be_declared(&self, node: &NodeId) -> Result<(), Denied> {
        let spec = self.state.spec.as_ref();
        if spec.is_some_and(|spec| spec.nodes.contains_key(node)) {
            return Ok(());
        }
        Err(Denied::UnknownNode { node: node.clone() })
    }

    fn backlog(&self, node: &NodeId) -> u64 {
        match self.observed.report(node).map(|report| &report.server) {
            Some(ServerState::Running { facts, .. }) => facts.applied.missing_count(&facts.received),
            _ => 0,
        }
    }
}

fn precheck_denial(refused: Refused) -> Denied {
    Denied::PreconditionFailed {
        why: refused.why,
        hint: refused.hint,
    }
}
