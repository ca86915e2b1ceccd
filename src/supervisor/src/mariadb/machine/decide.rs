//! The control loop's step: plan, audit, and execute the plan only if the audit passes.

use std::sync::Arc;

use quorate_model::Moment;
use quorate_model::mariadb::Plan;
use quorate_planner::{audit, plan};

use super::{Effect, Machine};

impl Machine {
    /// Plans and acts, if this supervisor is a leader that a quorum has recently acknowledged. A plan that fails the
    /// audit is kept only for `quorate explain`: it yields no proposal, order, lease or route.
    pub(super) fn decide(&mut self, now: Moment, effects: &mut Vec<Effect>) {
        if !self.may_act(now) {
            return;
        }
        self.count_unproven_failovers(now);
        let plan = plan(&self.state, &self.observed, now);
        self.act_on(now, plan, effects);
    }

    /// Acts on a plan that passes the audit.
    pub(super) fn act_on(&mut self, now: Moment, plan: Plan, effects: &mut Vec<Effect>) {
        let violations = audit(&plan, &self.state, &self.observed, now);
        if violations != self.violations {
            effects.push(Effect::Alarm(violations.clone()));
            self.violations = violations;
        }
        if self.violations.is_empty() {
            self.propose_next(now, &plan, effects);
            self.send_orders(now, &plan.orders, effects);
            if let Some(table) = &plan.routes {
                self.publish(now, table.clone(), effects);
            }
        }
        let plan = Arc::new(plan);
        self.plan_cache = Some((now, plan.clone()));
        self.plan = Some(plan);
    }
}
