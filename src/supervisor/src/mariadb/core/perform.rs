//! Executes the effects of the state machines, on the main event loop (`Core`).

use quorate_api::tls::{PeerName, Role};
use quorate_model::{Change, ClusterId, Command, NodeId};
use quorate_planner::Violation;
use tracing::{error, info};

use super::{Core, Input};
use crate::link::Outbox;
use crate::mariadb::controllers::EncodedRouteTable;
use crate::mariadb::machine::Effect;
use crate::metric;
use crate::runner::commit;

impl Core {
    pub(super) fn perform(&mut self, cluster: &ClusterId, effect: Effect) {
        match effect {
            Effect::Propose(command) => self.propose(command),
            Effect::Send { node, order } => {
                metric::order(&order.task);
                info!(%cluster, %node, epoch = %order.epoch, task = ?order.task, "order");
                if let Some(outbox) = self.outbox(cluster, &node) {
                    outbox.orders.send_replace(Some(order));
                }
            }
            Effect::Grant { node, grant } => {
                if let Some(outbox) = self.outbox(cluster, &node) {
                    outbox.leases.send_replace(Some(grant));
                }
            }
            Effect::Routes(table) => match EncodedRouteTable::new(table) {
                Ok(encoded) => {
                    let _ = self
                        .controllers
                        .get(cluster)
                        .map(|controller| controller.routes.send_replace(Some(encoded)));
                }
                Err(error) => error!(%cluster, %error, "the route table cannot be sent; routers keep the last one"),
            },
            // This supervisor's observations, which the links send to the other supervisors.
            Effect::View(view) => {
                self.views.send_modify(|views| {
                    let number = views.get(cluster).map_or(0, |(number, _)| number + 1);
                    views.insert(cluster.clone(), (number, view));
                });
            }
            Effect::Answer { request, answer } => {
                // The operator may have disconnected.
                let _ = self.answers.remove(&request).map(|waiting| waiting.send(answer));
            }
            Effect::Alarm(violations) => {
                let controller = self.controllers.get(cluster);
                alarm(
                    controller.map_or(cluster.as_str(), |controller| {
                        controller.machine.settings().spec.name.as_str()
                    }),
                    &violations,
                );
            }
        }
    }

    fn propose(&self, command: Command) {
        // Watermarks would add a line every ten seconds.
        if !matches!(command.change, Change::WatermarksRaised { .. }) {
            info!(key = %command.key, by = command.by, change = ?command.change, "proposal");
        }
        let Some(term) = self.term else { return };
        let (node, input_sender) = (self.node.clone(), self.input_sender.clone());
        self.tasks.spawn(async move {
            let outcome = commit(&node, term, &command).await;
            let Command { cluster, key, .. } = command;
            // The send fails only at shutdown.
            let _ = input_sender.send(Input::Proposed { cluster, key, outcome }).await;
        });
    }

    fn outbox(&self, cluster: &ClusterId, node: &NodeId) -> Option<&Outbox> {
        let agent = PeerName {
            role: Role::Agent,
            name: node.to_string(),
        };
        let live = self.live.get(&(Some(cluster.clone()), agent))?;
        live.outbox.as_ref()
    }
}

fn alarm(cluster: &str, violations: &[Violation]) {
    metric::violations(cluster, violations.len());
    if violations.is_empty() {
        info!(cluster, "the audit passes again");
    }
    for violation in violations {
        let (invariant, what) = (violation.invariant.to_string(), violation.what.to_string());
        error!(
            cluster,
            invariant, what, "the audit stopped a plan: a defect, please report it; nothing is done until it is gone"
        );
    }
}
