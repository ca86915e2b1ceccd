//! Writes the committed replication policies to the filers, imports edits made there, and adjusts the rules in
//! `filer.conf` to the available servers.
//!
//! Inputs: the Raft record, the filers' settings and the latest survey (`view`). Rule: a committed edit wins until it
//! has reached the policy file. Any other difference between file and record is an external edit, and is imported.
//! Invariant: every rule change passes the audit, and an edit stays pending until the filers have it.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_model::cluster::Note;
use quorate_model::seaweedfs::{Change, FilerConfig, FilerUpdate, Policies, PolicyFile, RuleChanges, Topology};
use quorate_model::{Finding, FindingCode, Moment, Severity};
use quorate_planner::seaweedfs::{
    FilerReadError, Rejection, RuleAdjustment, audit_rules, describe_rules, effective_policies, rule_changes,
};

use super::effects::{Effects, Purpose, is_automatic, is_pending};
use super::journal::{STEPS_MAX, summarize_steps};
use super::survey::ClusterView;
use super::{Action, ChangeReport, Context, Outcome};

/// The number of consecutive failed reads that makes a finding.
const FAILURES_MIN: usize = 3;
/// Replication is raised once the same servers have been listed for this long.
const STABLE_AFTER: Duration = Duration::from_secs(10);
/// All volume servers have registered with a new master within this time. It assigns no writes before then.
const WARM_UP: Duration = Duration::from_secs(15);
/// Imported edits per commit.
const IMPORTS_MAX: usize = 128;

/// Writes the committed policies to the filers, and holds the settings last read from them.
#[derive(Debug, Default)]
pub(super) struct PolicySync {
    config: Option<FilerConfig>,
    read_at: Moment,
    /// The last readable policy file. It applies until it is imported.
    file: PolicyFile,
    failures: usize,
    failure: Option<FilerReadError>,
    servers: BTreeSet<String>,
    servers_changed: Moment,
    master: (String, Moment),
    is_due: bool,
    in_flight: Option<InFlight>,
    /// Why the audit refused the last update.
    refusal: Option<Rejection>,
}

/// The commit and event that follow if the running update is applied.
#[derive(Debug)]
struct InFlight {
    commit: Option<(Change, Option<Note>)>,
    report: ChangeReport,
}

impl PolicySync {
    pub(super) const fn config(&self) -> Option<&FilerConfig> {
        self.config.as_ref()
    }

    pub(super) fn file<'a>(&'a self, cx: &Context<'a>) -> &'a PolicyFile {
        if cx.record.state.is_imported {
            &cx.record.state.policies
        } else {
            &self.file
        }
    }

    pub(super) fn observe(&mut self, started: Moment, config: Result<FilerConfig, FilerReadError>) {
        if started < self.read_at {
            return;
        }
        self.read_at = started;
        match config {
            Ok(config) => {
                if config.file_error.is_none() {
                    self.file = config.file.clone().unwrap_or_default();
                }
                (self.config, self.failures) = (Some(config), 0);
            }
            Err(failure) => (self.failure, self.failures) = (Some(failure), self.failures + 1),
        }
    }

    /// Why the settings cannot be read.
    pub(super) fn read_error(&self) -> Option<FilerReadError> {
        let persistent_failure = self.failure.clone().filter(|_| self.failures >= FAILURES_MIN);
        persistent_failure.or_else(|| self.config()?.file_error.clone().map(FilerReadError::SettingsFile))
    }

    /// The finding for an update that the audit refuses. Only the leader plans updates.
    pub(super) fn refusal_finding(&self, cx: &Context<'_>) -> Option<Finding> {
        let Rejection { why, hint } = self.refusal.clone().filter(|_| cx.leads)?;
        let problem = format!("no policy is applied or imported: {why}");
        Some(Finding::new(
            FindingCode::RepairsRefused,
            Severity::Warning,
            problem,
            hint,
        ))
    }

    pub(super) fn track_servers(&mut self, usable: &Topology, now: Moment, effects: &mut Effects) {
        // A running update that relies on a lost server would delay lowering the replication.
        if self.servers.iter().any(|server| !usable.servers.contains_key(server)) {
            effects.cancel(Purpose::Configure);
        }
        if !usable.servers.keys().eq(&self.servers) {
            (self.servers, self.servers_changed) = (usable.servers.keys().cloned().collect(), now);
        }
        if self.master.0 != usable.leader {
            self.master = (usable.leader.clone(), now);
        }
        self.is_due = true;
    }

    pub(super) fn record_changed(&mut self, cx: &Context<'_>) {
        self.is_due |= self.failures == 0 && !cx.record.state.pending_edits.is_empty();
    }

    /// Whether record and file agree. Until they do, a bucket's own policy may be missing from the record.
    pub(super) fn is_in_sync(&self, cx: &Context<'_>) -> bool {
        self.config().is_none_or(|it| it.file.is_none()) || self.file(cx).buckets == self.file.buckets
    }

    /// Whether copies may be added. A policy that cannot be read may have been removed.
    pub(super) fn is_stable(&self, policies: &Policies, now: Moment) -> bool {
        now.since(self.servers_changed) >= STABLE_AFTER && (self.failures == 0 || policies.by_collection.is_empty())
    }

    pub(super) fn act(&mut self, cx: &Context<'_>, view: &ClusterView, effects: &mut Effects) {
        if !self.is_due
            || effects.is_running(Purpose::Configure)
            || is_pending(cx, |it| matches!(it, Change::PoliciesWritten { .. }))
        {
            return;
        }
        self.is_due = false;
        let Some(config) = self.config().filter(|_| !view.usable.servers.is_empty()) else {
            return;
        };
        let planned = self.plan(cx, view, config);
        self.refusal = planned.as_ref().err().cloned();
        if let Ok(Some((update, in_flight))) = planned {
            self.in_flight = Some(in_flight);
            effects.execute(Purpose::Configure, Action::Configure(Box::new(update)));
        }
    }

    fn plan(
        &self,
        cx: &Context<'_>,
        view: &ClusterView,
        config: &FilerConfig,
    ) -> Result<Option<(FilerUpdate, InFlight)>, Rejection> {
        let (state, known) = (&cx.record.state, self.file(cx));
        let mut merged = config.file.as_ref().unwrap_or(known).clone();
        merged.default = merged.default.or(known.default);
        state.pending_edits.values().for_each(|(_, edit)| merged.apply(edit));
        let mut edited: BTreeSet<String> = state.pending_edits.keys().cloned().collect();
        let (mut commit, mut file) = (None, None);
        if cx.is_replicated && config.file_error.is_none() {
            let mut imported = state.policies.edits_to(&merged);
            imported.truncate(IMPORTS_MAX);
            edited.extend(
                imported
                    .iter()
                    .filter(|_| state.is_imported)
                    .map(|edit| edit.key().to_owned()),
            );
            let what = format!(
                "imported from storage-policy.json: {}",
                summarize_steps(&imported, STEPS_MAX).join("; ")
            );
            let event = (!imported.is_empty()).then(|| Note::new("policy_imported", what));
            let index = state
                .pending_edits
                .values()
                .map(|(index, _)| *index)
                .max()
                .unwrap_or_default();
            commit = (!edited.is_empty() || !state.is_imported)
                .then_some((Change::PoliciesWritten { index, imported }, event));
            file = (merged != self.file).then(|| merged.clone());
        }
        let policies = effective_policies(&merged, cx.record.spec.default_policy, Some(config), &view.usable);
        let adjustment = if !is_automatic(cx) || cx.now.since(self.master.1) < WARM_UP {
            RuleAdjustment::EditsOnly
        } else if self.is_stable(&policies, cx.now) {
            RuleAdjustment::AllowRaising
        } else {
            RuleAdjustment::AllowLowering
        };
        let rules = rule_changes(&view.usable, &policies, config, &edited, adjustment);
        audit_update(&policies, &rules)?;
        let mut steps = summarize_steps(&describe_rules(&rules), STEPS_MAX);
        if config.file.is_none() && file.is_some() && state.pending_edits.is_empty() {
            steps.push("restore the missing storage-policy.json".to_owned());
        }
        let problem = "the filers' settings did not match the policies and the available servers".to_owned();
        let is_needed = commit.is_some() || file.is_some() || !rules.is_empty();
        let update = FilerUpdate {
            expected: config.file.clone(),
            file,
            rules,
        };
        let report = ChangeReport {
            problem,
            steps,
            failed: None,
        };
        Ok(is_needed.then_some((update, InFlight { commit, report })))
    }

    pub(super) fn finish(&mut self, cx: &Context<'_>, outcome: Outcome, effects: &mut Effects) -> Option<ChangeReport> {
        let InFlight { commit, mut report } = self.in_flight.take()?;
        // The next attempt waits for the commit or for a survey.
        self.is_due = false;
        let Outcome::Configured(result, config) = outcome else {
            return None;
        };
        if let Some(config) = config {
            self.observe(cx.now, Ok(*config));
        }
        match result {
            Ok(true) => commit
                .into_iter()
                .for_each(|(change, event)| effects.propose(change, event)),
            Ok(false) => return None,
            Err(why) => report.failed = Some(why),
        }
        (!report.steps.is_empty()).then_some(report)
    }
}

/// Audits the rule changes of the controller or of a direct edit.
pub(super) fn audit_update(policies: &Policies, rules: &RuleChanges) -> Result<(), Rejection> {
    rules.set.iter().try_for_each(|(key, rule)| {
        let change = RuleChanges {
            set: [(key.clone(), *rule)].into(),
            ..RuleChanges::default()
        };
        audit_rules(policies, &change).map_err(|violation| Rejection {
            why: format!("the audit refused the rule that {}: {violation}", describe_rules(&change).join("; ")),
            hint: "correct or remove this policy with `quorate storage policy`; if it is valid, report a defect in Quorate".to_owned(),
        })
    })
}
