//! Nodes: their declaration, maintenance mode, data directories and rebuilds.

use crate::mariadb::state::NodeRecord;
use crate::mariadb::{ClusterSpec, EventKind, PLANNER, Pause, Phase, Rebuild, State};
use crate::{Change, Command, Incarnation, NodeId, Refusal};

impl State {
    pub(super) fn declare(&mut self, spec: &ClusterSpec) -> Result<(EventKind, String), Refusal> {
        if self.spec.as_ref() == Some(spec) {
            return Err(Refusal::NoChange);
        }
        self.maintenance.retain(|node, _| spec.nodes.contains_key(node));
        let before = self.spec.replace(spec.clone());
        Ok((EventKind::PolicyChanged, spec.describe_change(before.as_ref())))
    }

    pub(super) fn set_maintenance(
        &mut self,
        command: &Command,
        node: &NodeId,
        on: bool,
        why: &str,
    ) -> Result<(EventKind, String), Refusal> {
        if !self.supports_maintenance() {
            return Err(Refusal::WrongPhase {
                why: format!(
                    "maintenance mode needs log format 3, and format {} is in use",
                    self.format
                ),
            });
        }
        if !self.spec.as_ref().is_some_and(|spec| spec.nodes.contains_key(node)) {
            return Err(Refusal::UnknownNode { node: node.clone() });
        }
        if self.maintenance.contains_key(node) == on {
            return Err(Refusal::NoChange);
        }
        if !on {
            self.maintenance.remove(node);
            return Ok((EventKind::MaintenanceEnded, format!("{node} left maintenance: {why}")));
        }
        // `Pause` only records who requested the maintenance, why and when. The cluster is not paused.
        let request = Pause {
            by: command.by.clone(),
            why: why.to_owned(),
            at: command.at,
            until: None,
        };
        self.maintenance.insert(node.clone(), request);
        Ok((
            EventKind::MaintenanceBegan,
            format!("{node} entered maintenance: {why}"),
        ))
    }

    pub(super) fn register(
        &mut self,
        node: &NodeId,
        incarnation: &Incarnation,
        server_id: u32,
    ) -> Result<(EventKind, String), Refusal> {
        if !self.spec.as_ref().is_some_and(|spec| spec.nodes.contains_key(node)) {
            return Err(Refusal::UnknownNode { node: node.clone() });
        }
        let record = NodeRecord {
            incarnation: incarnation.clone(),
            server_id,
        };
        if self.nodes.get(node) == Some(&record) {
            return Err(Refusal::NoChange);
        }
        self.nodes.insert(node.clone(), record);
        let has_ack_set = !self.ack_set.is_empty();
        if let Some(rebuild) = self.rebuilds.get_mut(node)
            && rebuild.incarnation != *incarnation
        {
            // A replaced, empty disk is not the rebuild's result. The rebuild stays, so the operator's `unprotected`
            // option still applies.
            if rebuild.unprotected && has_ack_set && *incarnation != rebuild.new_incarnation(node) {
                rebuild.incarnation = incarnation.clone();
            } else {
                self.rebuilds.remove(node);
            }
        }
        self.cancelled_rebuilds.retain(|cancelled_node, cancelled_incarnation| {
            cancelled_node != node || cancelled_incarnation == incarnation
        });
        Ok((
            EventKind::NodeRegistered,
            format!("{node} has data directory {incarnation}"),
        ))
    }

    pub(super) fn begin_rebuild(&mut self, command: &Command) -> Result<(EventKind, String), Refusal> {
        let Change::RebuildBegan {
            node,
            incarnation,
            source,
            unprotected,
            accept_loss,
            why,
        } = &command.change
        else {
            return Err(Refusal::NoChange);
        };
        let Some(record) = self.nodes.get(node) else {
            return Err(Refusal::UnknownNode { node: node.clone() });
        };
        if record.incarnation != *incarnation {
            return Err(Refusal::WrongPhase {
                why: format!("{node} has another data directory by now"),
            });
        }
        let requested = (source, *unprotected, *accept_loss);
        if self
            .rebuilds
            .get(node)
            .is_some_and(|existing| (&existing.source, existing.unprotected, existing.accept_loss) == requested)
        {
            return Err(Refusal::NoChange);
        }
        let rebuild = Rebuild {
            operation: command.key.clone(),
            incarnation: incarnation.clone(),
            source: source.clone(),
            unprotected: *unprotected,
            accept_loss: *accept_loss,
            by: command.by.clone(),
            why: why.clone(),
            at: command.at,
        };
        self.rebuilds.insert(node.clone(), rebuild);
        // Before the first epoch, only a seed is ever copied.
        self.seeded |= self.phase == Phase::Forming;
        self.cancelled_rebuilds.remove(node);
        let from = source
            .as_ref()
            .map_or_else(String::new, |source| format!(" from {source}"));
        let loss = if *accept_loss {
            ", and given up with all that only it had"
        } else if *unprotected {
            ", and writes may be confirmed without a replica meanwhile"
        } else {
            ""
        };
        Ok((EventKind::RebuildBegan, format!("{node} is rebuilt{from}{loss}: {why}")))
    }

    pub(super) fn cancel_rebuild(
        &mut self,
        command: &Command,
        node: &NodeId,
        why: &str,
    ) -> Result<(EventKind, String), Refusal> {
        let Some(rebuild) = self.rebuilds.remove(node) else {
            return Err(Refusal::NoChange);
        };
        if command.by != PLANNER {
            self.cancelled_rebuilds.insert(node.clone(), rebuild.incarnation);
        }
        Ok((
            EventKind::RebuildCancelled,
            format!("rebuild of {node} called off: {why}"),
        ))
    }
}
