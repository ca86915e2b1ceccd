//! Validates and queues operator requests, and turns them into changes.

use quorate_model::mariadb::Evidence;
use quorate_model::{Cause, Change, Epoch, Moment, NodeId};

use super::{Denied, Done, Effect, Machine, OperatorRequest, Request};
use crate::runner::deadline;

/// The most requests that can be queued behind the proposal in flight.
const QUEUED_MAX: usize = 16;

impl Machine {
    pub(super) fn request(&mut self, now: Moment, requested: OperatorRequest, effects: &mut Vec<Effect>) {
        let busy = (self.queued_requests.len() >= QUEUED_MAX).then_some(Denied::Busy);
        if let Some(denied) = self.authority.check(now).err().or(busy) {
            effects.push(Effect::Answer {
                request: requested.id,
                answer: Err(denied),
            });
            return;
        }
        let preview = match &requested.request {
            Request::Switchover {
                to,
                epoch,
                dry_run: true,
                ..
            } => Some(self.preview(now, to.as_ref(), *epoch).map(Done::Preview)),
            Request::Rebuild {
                node,
                from,
                unprotected,
                accept_loss,
                dry_run: true,
                ..
            } => Some(
                if *accept_loss {
                    self.preview_loss(now, node)
                } else {
                    self.preview_rebuild(now, node, from.as_ref(), *unprotected)
                }
                .map(Done::RebuildPreview),
            ),
            Request::Maintenance {
                node,
                on,
                dry_run: true,
                ..
            } => Some(self.preview_maintenance(now, node, *on).map(Done::Plan)),
            _ => None,
        };
        if let Some(answer) = preview {
            effects.push(Effect::Answer {
                request: requested.id,
                answer,
            });
            return;
        }
        self.queued_requests.push_back(requested);
        self.decide(now, effects);
        // A failed audit stops the planner, but an operator must still be able to pause the cluster.
        if !self.violations.is_empty() && self.proposing().is_none() {
            self.propose_queued(now, effects);
        }
    }

    /// Proposes the oldest queued request that is valid now, and rejects the invalid ones before it. Returns whether it
    /// proposed one.
    pub(super) fn propose_queued(&mut self, now: Moment, effects: &mut Vec<Effect>) -> bool {
        while let Some(requested) = self.queued_requests.pop_front() {
            match self.change_for(now, &requested) {
                Ok(change) => {
                    let by = requested.by.clone();
                    self.propose(now, &by, change, Some(requested), effects);
                    return true;
                }
                Err(denied) => effects.push(Effect::Answer {
                    request: requested.id,
                    answer: Err(denied),
                }),
            }
        }
        false
    }

    /// The change that a request would commit now.
    ///
    /// # Errors
    /// The request is not possible now.
    pub fn change_for(&self, now: Moment, requested: &OperatorRequest) -> Result<Change, Denied> {
        Ok(match &requested.request {
            Request::Pause { why, duration } => Change::Paused {
                why: why.clone(),
                until: duration.map(|duration| deadline(self.proposals.unix(now), duration)),
            },
            Request::Resume { why } => Change::Resumed { why: why.clone() },
            Request::Maintenance { node, on, why, .. } => {
                self.preview_maintenance(now, node, *on)?;
                Change::Maintenance {
                    node: node.clone(),
                    on: *on,
                    why: why.clone(),
                }
            }
            Request::Remove { why } => {
                self.must_have_no_agents(now)?;
                self.must_be_unused(now)?;
                Change::Removed { why: why.clone() }
            }
            Request::Note { what, why } => Change::Noted {
                what: what.clone(),
                why: why.clone(),
            },
            Request::Rebuild {
                node,
                from,
                unprotected,
                accept_loss,
                why,
                ..
            } => {
                if *accept_loss {
                    self.preview_loss(now, node)?;
                } else {
                    self.preview_rebuild(now, node, from.as_ref(), *unprotected)?;
                }
                let requested = (from.as_ref(), *unprotected || *accept_loss, *accept_loss);
                self.must_be_new(node, requested)?;
                let unknown = || Denied::UnknownNode { node: node.clone() };
                Change::RebuildBegan {
                    node: node.clone(),
                    incarnation: self.state.nodes.get(node).ok_or_else(unknown)?.incarnation.clone(),
                    source: from.clone(),
                    // Accepting loss implies unprotected commits, because only one node may be left.
                    unprotected: *unprotected || *accept_loss,
                    accept_loss: *accept_loss,
                    why: why.clone(),
                }
            }
            Request::CancelRebuild { node, why } => {
                self.must_be_rebuilding(node)?;
                Change::RebuildCancelled {
                    node: node.clone(),
                    why: why.clone(),
                }
            }
            Request::Switchover { to, why, epoch, .. } => Change::Begin {
                epoch: self.state.epoch.next(),
                cause: Cause::Switchover {
                    target: to.clone(),
                    why: why.clone(),
                },
                evidence: vec![Evidence::new(
                    &requested.by,
                    self.switchover_fact(now, to.as_ref(), *epoch)?,
                )],
            },
        })
    }

    fn switchover_fact(&self, now: Moment, to: Option<&NodeId>, epoch: Option<Epoch>) -> Result<String, Denied> {
        if !self.violations.is_empty() {
            return Err(Denied::Defect);
        }
        let preview = self.preview(now, to, epoch)?;
        Ok(format!(
            "switchover from {} requested; {} is eligible to take over",
            preview.from, preview.to
        ))
    }
}
