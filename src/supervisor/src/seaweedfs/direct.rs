//! The same operations without a quorum, for the command line. They use the controller's planner, audit and locks, and
//! keep no record.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::mem::{Discriminant, discriminant};
use std::time::Duration;

use quorate_api::chain;
use quorate_api::clock::Clock;
use quorate_model::seaweedfs::{Disk, FilerUpdate, HealthReport, Policies, PolicyEdit, Step, Topology, VolumeId};
use quorate_model::{Finding, FindingCode, Severity};
use quorate_planner::seaweedfs::{
    AntiEntropyState, Check, CheckDepth, Estimate, Forecast, PlanInput, Rejection, RepairLimits, Restrictions,
    RuleAdjustment, ScrubState, SpaceBudget, audit, copies_differ_finding, effective_policies, estimate, examine_with,
    forecast, hung_servers_finding, mark_full_disks, masters_finding, new_leader_finding, rule_changes,
    scripts_finding,
};
use quorate_seaweedfs::{Client, Error, Lock};
use tokio::time::{sleep, timeout};

use super::checks::{run_checks, search_broken};
use super::policies::audit_update;
use super::versions;

/// Pings that a server must miss to count as hung: two seconds.
const PINGS: u32 = 8;
/// Bounds the rounds, in case something keeps undoing the repairs.
const ROUNDS_MAX: usize = 100_000;
const RETRY_EVERY: Duration = Duration::from_millis(100);
/// Attempts to take a lock: half a minute.
const LOCK_ATTEMPTS: u32 = 300;
/// Attempts at a policy edit while other clients change the file.
const EDIT_ATTEMPTS: u32 = 4;
/// The time for the masters to list a step's result. Servers report all their volumes every five seconds.
const LISTED_WITHIN: Duration = Duration::from_secs(8);

/// Why an operation failed.
#[derive(Debug, thiserror::Error)]
pub enum DirectError {
    /// The topology could not be read.
    #[error("cannot get the list of volumes from the SeaweedFS masters")]
    Masters(#[source] Error),
    /// The filers' settings could not be read or written.
    #[error("cannot read or write the policies in the SeaweedFS filers")]
    Filers(#[source] Error),
    /// A lock was refused or lost.
    #[error("cannot hold SeaweedFS's lock")]
    Lock(#[source] Error),
    /// The policy file is unreadable, or keeps changing.
    #[error("{0}")]
    PolicyFile(String),
    /// The request is invalid.
    #[error("{}", .0.why)]
    Rejected(Rejection),
}

/// The options of a direct check or repair.
#[derive(Debug, Clone, Default)]
pub struct DirectOptions {
    /// Verify the checksums of all objects.
    pub scrub: bool,
    /// MiB/s per server; 0: no limit.
    pub rate_mib: u32,
    /// The volume servers' `-minFreeSpacePercent`.
    pub min_free_percent: u8,
    /// Move the volumes off this server, and repair no others.
    pub drain: Option<String>,
}

/// The result of a check.
#[derive(Debug)]
pub struct Inspection {
    /// The responsive servers.
    pub topology: Topology,
    /// The findings.
    pub report: HealthReport,
    /// The cost of all repairs.
    pub estimate: Estimate,
    /// The audited steps that can start, with their rates.
    pub due: Vec<(Step, u64)>,
}

/// A connection to a cluster. `F` receives progress messages.
#[derive(Debug)]
pub struct DirectClient<F> {
    client: Client,
    options: DirectOptions,
    scrub: ScrubState,
    /// The findings that a repair does not change, after the first check.
    cached_findings: Option<Vec<Finding>>,
    progress: F,
}

impl<F: Fn(String)> DirectClient<F> {
    /// Creates the handle without contacting the cluster.
    pub fn new(client: Client, options: DirectOptions, progress: F) -> Self {
        Self {
            client,
            options,
            scrub: ScrubState::default(),
            cached_findings: None,
            progress,
        }
    }

    /// Examines the cluster and changes nothing.
    ///
    /// # Errors
    /// No master answers.
    pub async fn check(&mut self) -> Result<Inspection, DirectError> {
        let mut topology = self.client.poll_topology().await.map_err(DirectError::Masters)?;
        let (servers, hung) = (topology.servers.len(), self.hung(&topology).await);
        topology.servers.retain(|server, _| !hung.contains(server));
        let unchecked = self.check_copies(&topology).await;
        self.scrub.mark_damage(&mut topology);
        let (client, mut anti_entropy) = (&self.client, AntiEntropyState::default());
        let (config, disk_space, text) = tokio::join!(
            Box::pin(client.filer_config()),
            client.disks(&topology),
            client.scripts()
        );
        let disk_space = disk_space
            .into_iter()
            .map(|(server, (free, total))| (server, Disk::new(free, total, self.options.min_free_percent)))
            .collect();
        let full = mark_full_disks(&mut topology, &disk_space);
        let differing = client
            .differing_copies(&topology, anti_entropy.required_comparisons(&topology, Clock.now()))
            .await;
        let (policies, read_error) = match config {
            Ok(config) => {
                let stored = config.file.clone().unwrap_or_default();
                let policies = effective_policies(&stored, false, Some(&config), &topology);
                (policies, config.file_error)
            }
            Err(error) => (Policies::new(), Some(error.to_string())),
        };
        let restrictions = Restrictions {
            draining: self.options.drain.iter().cloned().collect(),
            ..Restrictions::default()
        };
        let mut report = examine_with(&topology, &policies, &anti_entropy, &restrictions);
        let others = [
            copies_differ_finding(differing),
            hung_servers_finding(&hung),
            client.is_warming_up().await.then(new_leader_finding),
            full,
            masters_finding(&client.unresponsive_masters().await, client.masters()),
            text.ok().and_then(|text| scripts_finding(&text, servers)),
            unchecked.map(Into::into),
            read_error.map(|why| policies_unread(&why).into()),
        ];
        report.findings.extend(others.into_iter().flatten());
        let cached_findings = Box::pin(self.one_time_findings(&topology)).await;
        report.findings.extend(cached_findings.into_iter().map(Into::into));
        report.findings.sort_by_key(|finding| Reverse(finding.severity));
        let input = PlanInput {
            topology: &topology,
            disks: &disk_space,
            policies: &policies,
            limits: RepairLimits::new(0, self.options.rate_mib),
            restrictions: &restrictions,
            running: &BTreeMap::new(),
            unverified: &BTreeSet::new(),
            is_stable: true,
            is_forced: true,
            now: Clock.now(),
        };
        let (due, estimate) = self.startable_steps(&report, &input);
        Ok(Inspection {
            topology,
            report,
            estimate,
            due,
        })
    }

    async fn one_time_findings(&mut self, topology: &Topology) -> Vec<Finding> {
        if let Some(findings) = &self.cached_findings {
            return findings.clone();
        }
        let version = self.client.oldest_gateway_version().await.ok().flatten();
        let mut findings = Vec::from_iter(version.and_then(versions::finding));
        if self.options.scrub {
            let rate = u64::from(self.options.rate_mib) << 20;
            findings.extend(search_broken(&self.client, topology, rate, &self.progress).await);
        }
        self.cached_findings.insert(findings).clone()
    }

    fn startable_steps(&self, report: &HealthReport, input: &PlanInput<'_>) -> (Vec<(Step, u64)>, Estimate) {
        let rate = |step: &Step| input.limits.of(step, input.topology, input.policies).bytes_per_second;
        let is_wanted = |step: &&Step| {
            self.options.drain.is_none()
                || input
                    .restrictions
                    .draining_server(input.topology, step.volume())
                    .is_some()
        };
        let steps: Vec<&Step> = report
            .findings
            .iter()
            .flat_map(|finding| &finding.steps)
            .filter(is_wanted)
            .collect();
        let mut space = SpaceBudget::of(input.disks);
        let mut due: Vec<_> = steps
            .iter()
            .filter(|step| space.admit(step))
            .map(|step| (Step::clone(step), rate(step)))
            .collect();
        let violations = audit(input, &due);
        for (volume, violation) in &violations {
            (self.progress)(format!("the audit refused the repair of volume {volume}: {violation}"));
        }
        due.retain(|(step, _)| !violations.contains_key(&step.volume()));
        (due, estimate(&steps, rate))
    }

    /// Finds hung servers by repeated pings, since the masters list one for more than a minute.
    async fn hung(&self, topology: &Topology) -> BTreeSet<String> {
        let mut silent = self.client.unresponsive_servers(topology).await;
        for _ in 1..PINGS {
            if !silent.is_empty() {
                silent = &silent & &self.client.unresponsive_servers(topology).await;
            }
        }
        silent
    }

    async fn check_copies(&mut self, topology: &Topology) -> Option<Finding> {
        let mut due = self.scrub.due(topology, CheckDepth::Tail, Clock.now());
        due.extend(
            self.scrub
                .due(topology, CheckDepth::Objects, Clock.now())
                .into_iter()
                .filter(|check| self.options.scrub || check.is_urgent),
        );
        let on_start = |check: &Check| {
            if check.depth == CheckDepth::Objects {
                (self.progress)(format!("reading volume {} at {}", check.volume, check.at));
            }
        };
        let mut errors = Vec::new();
        for (check, result) in run_checks(
            &self.client,
            &due,
            u64::from(self.options.rate_mib) << 20,
            topology,
            on_start,
        )
        .await
        {
            match result {
                Ok(damage) => self.scrub.record(check, damage, Clock.now()),
                Err(why) => errors.push(why),
            }
        }
        let problem = format!("{} copies could not be checked: {}", errors.len(), errors.first()?);
        Some(Finding::new(
            FindingCode::VolumesUnchecked,
            Severity::Warning,
            problem,
            "repeat the command".to_owned(),
        ))
    }

    /// Runs every possible repair. Returns the final state, and the number of steps that failed.
    ///
    /// # Errors
    /// No master answers, or the lock is refused or lost.
    pub async fn repair(&mut self) -> Result<(Inspection, usize), DirectError> {
        // No step runs twice, because the masters may list its result late.
        let (mut tried, mut failed) = (HashSet::new(), 0);
        let mut inspection = Box::pin(self.check()).await?;
        for _ in 0..ROUNDS_MAX {
            let due: Vec<_> = inspection
                .due
                .iter()
                .filter(|(step, _)| !tried.contains(&identity(step)))
                .cloned()
                .collect();
            if due.is_empty() {
                break;
            }
            let mut lock = self
                .acquire_lock(async || self.client.lock("quorate storage repair").await)
                .await?;
            let round = self.client.execute_all(due, &inspection.topology, &mut lock).await;
            lock.release().await;
            let mut done = Vec::new();
            for (step, result) in round.ended {
                tried.insert(identity(&step));
                match result {
                    Ok(has_changed) => {
                        (self.progress)(format!(
                            "{step}: {}",
                            if has_changed { "done" } else { "nothing was missing" }
                        ));
                        self.scrub.record_repair(&step);
                        done.push(step);
                    }
                    Err(error) => {
                        (self.progress)(format!("{step}: failed: {}", chain(&error)));
                        failed += 1;
                    }
                }
            }
            round.lock_error.map_or(Ok(()), |error| Err(DirectError::Lock(error)))?;
            let listed = async {
                while !self.client.are_visible_to_masters(&done).await {
                    sleep(RETRY_EVERY).await;
                }
            };
            let _ = timeout(LISTED_WITHIN, listed).await;
            inspection = Box::pin(self.check()).await?;
        }
        Ok((inspection, failed))
    }

    /// Edits a policy and applies it, unless this is a dry run.
    ///
    /// # Errors
    /// The edit is invalid, or a master or filer fails. Repeating the edit completes it.
    pub async fn edit_policy(&self, edit: &PolicyEdit, dry_run: bool) -> Result<Forecast, DirectError> {
        let (predicted, _) = Box::pin(self.plan_edit(edit)).await?;
        if dry_run {
            return Ok(predicted);
        }
        for _ in 0..EDIT_ATTEMPTS {
            let mut lock = self
                .acquire_lock(async || self.client.policy_lock("quorate storage policy").await)
                .await?;
            let applied = Box::pin(async {
                let (_, update) = self.plan_edit(edit).await?;
                self.client
                    .update_filers(&update, &mut lock, Clock.unix())
                    .await
                    .map_err(DirectError::Filers)
            })
            .await;
            lock.release().await;
            if !matches!(applied, Ok(false) | Err(DirectError::Filers(Error::Locked(_)))) {
                return applied.map(|_| predicted);
            }
        }
        Err(DirectError::PolicyFile(
            "another client keeps changing the policy file".to_owned(),
        ))
    }

    async fn plan_edit(&self, edit: &PolicyEdit) -> Result<(Forecast, FilerUpdate), DirectError> {
        let topology = self.client.poll_topology().await.map_err(DirectError::Masters)?;
        let config = self.client.filer_config().await.map_err(DirectError::Filers)?;
        if let Some(why) = config.file_error {
            return Err(DirectError::PolicyFile(why));
        }
        let mut file = config.file.clone().unwrap_or_default();
        let before = effective_policies(&file, false, Some(&config), &topology);
        file.apply(edit);
        let after = effective_policies(&file, false, Some(&config), &topology);
        let predicted = forecast(edit, &before, &after, &config, &topology).map_err(DirectError::Rejected)?;
        let rules = rule_changes(
            &topology,
            &after,
            &config,
            &[edit.key().to_owned()].into(),
            RuleAdjustment::EditsOnly,
        );
        audit_update(&after, &rules).map_err(DirectError::Rejected)?;
        Ok((
            predicted,
            FilerUpdate {
                expected: config.file,
                file: Some(file),
                rules,
            },
        ))
    }

    async fn acquire_lock(&self, take: impl AsyncFn() -> Result<Lock, Error>) -> Result<Lock, DirectError> {
        let mut attempts = 0;
        loop {
            match take().await {
                Err(error) if attempts == 0 => (self.progress)(format!("waiting for SeaweedFS's lock: {error}")),
                Err(_) if attempts < LOCK_ATTEMPTS => {}
                taken => return taken.map_err(DirectError::Lock),
            }
            attempts += 1;
            sleep(RETRY_EVERY).await;
        }
    }
}

fn policies_unread(why: &str) -> Finding {
    Finding::new(
        FindingCode::FilersUnheard,
        Severity::Warning,
        format!("the policies were not checked: {why}"),
        "start a filer".to_owned(),
    )
}

/// A step without the parts that change between checks.
fn identity(step: &Step) -> (VolumeId, Vec<String>, Discriminant<Step>) {
    let mut servers: Vec<String> = step.servers().into_iter().map(str::to_owned).collect();
    if let Step::Restore { server_addr, .. } = step {
        servers.push(server_addr.clone());
    }
    (step.volume(), servers, discriminant(step))
}
