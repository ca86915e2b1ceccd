//! What operators ask for.

use std::time::Duration;

use quorate_model::{Cause, Change, Evidence, Moment, UnixMillis};

use super::{Asked, Denied, Done, Effect, Machine, Request};

/// Requests that may wait for the proposal before them.
const WAITING_MAX: usize = 16;

impl Machine {
    pub(super) fn request(&mut self, now: Moment, asked: Asked, effects: &mut Vec<Effect>) {
        let deny = if self.leading.is_none() {
            Some(Denied::NotLeader)
        } else if !self.may_act(now) {
            Some(Denied::NoQuorum)
        } else if self.waiting.len() >= WAITING_MAX {
            Some(Denied::Busy)
        } else {
            None
        };
        if let Some(denied) = deny {
            effects.push(Effect::Answer {
                request: asked.id,
                answer: Err(denied),
            });
            return;
        }
        let preview = match &asked.request {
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
            _ => None,
        };
        if let Some(answer) = preview {
            effects.push(Effect::Answer {
                request: asked.id,
                answer,
            });
            return;
        }
        self.waiting.push_back(asked);
        self.decide(now, effects);
        // A defective plan stops the planner, not the operator who wants to pause it.
        if !self.violations.is_empty() && self.in_flight.is_none() {
            self.propose_waiting(now, effects);
        }
    }

    /// Proposes what was asked for first and is possible now; answers what is not. Says whether something was proposed.
    pub(super) fn propose_waiting(&mut self, now: Moment, effects: &mut Vec<Effect>) -> bool {
        while let Some(asked) = self.waiting.pop_front() {
            match self.change_for(now, &asked) {
                Ok(change) => {
                    let by = asked.by.clone();
                    self.propose(now, &by, change, Some(asked), effects);
                    return true;
                }
                Err(denied) => effects.push(Effect::Answer {
                    request: asked.id,
                    answer: Err(denied),
                }),
            }
        }
        false
    }

    fn change_for(&self, now: Moment, asked: &Asked) -> Result<Change, Denied> {
        Ok(match &asked.request {
            Request::Pause { why, lasts } => Change::Paused {
                why: why.clone(),
                until: lasts.map(|lasts| UnixMillis(self.unix(now).0.saturating_add(millis(lasts)))),
            },
            Request::Resume { why } => Change::Resumed { why: why.clone() },
            Request::Remove { why } => {
                self.must_be_left(now)?;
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
                let asked = (from.as_ref(), *unprotected || *accept_loss, *accept_loss);
                self.must_be_new(node, asked)?;
                let record = self.state.nodes.get(node);
                Change::RebuildBegan {
                    node: node.clone(),
                    incarnation: record
                        .map(|record| record.incarnation.clone())
                        .ok_or_else(|| Denied::UnknownNode { node: node.clone() })?,
                    source: from.clone(),
                    // Whoever is left may be alone.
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
            Request::Switchover { to, why, epoch, .. } => {
                if !self.violations.is_empty() {
                    return Err(Denied::Defect);
                }
                let preview = self.preview(now, to.as_ref(), *epoch)?;
                let fact = format!(
                    "switchover from {} asked for; {} is fit to take over",
                    preview.from, preview.to
                );
                Change::Begin {
                    epoch: self.state.epoch.next(),
                    cause: Cause::Switchover {
                        target: to.clone(),
                        why: why.clone(),
                    },
                    evidence: vec![Evidence::new(&asked.by, fact)],
                }
            }
        })
    }
}

pub(super) fn millis(span: Duration) -> u64 {
    u64::try_from(span.as_millis()).unwrap_or(u64::MAX)
}
