//! `platform install`: creates what is missing stage by stage, and updates running workloads as `upgrade` does.

use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate_output::{Console, Exit, Problem, Progress};
use serde_json::Value;
use tokio::time::{Instant, sleep};

use super::backup_key::NewKey;
use super::check;
use super::installation::Installation;
use super::options::Timeout;
use super::step::Step;
use super::wait::Waiter;
use crate::install::connect::kubernetes;
use crate::install::preflight::{Check, Finding};
use crate::install::router_switch::RouterSwitch;
use crate::install::secret_storage;
use crate::install::stage::Stage;
use crate::install::upgrade;
use crate::install::upgrade::WorkloadUpgrade;
use crate::kubernetes;
use crate::kubernetes::addons;
use crate::kubernetes::addons::COREDNS;
use crate::kubernetes::inspect::{Readiness, find, has_condition, is_workload, kind, name};
use crate::kubernetes::triton::deployment_name;
use crate::site::quorate_yaml::load;
use crate::site::quorate_yaml::{SecretStorage, Values};

/// A kubelet lists its images every 30 s and reports its status every 10 s.
const IMAGE_REPORT_DELAY: Duration = Duration::from_secs(45);
const RECHECK_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Debug, Clone, clap::Args)]
pub(super) struct Options {
    #[command(flatten)]
    checks: check::Options,
    /// The key for the Secret `backup.key_secret`, if that is missing [default: backup.key, generated if missing]
    #[arg(long, value_name = "FILE")]
    backup_key: Option<PathBuf>,
    #[command(flatten)]
    timeout: Timeout,
}

/// Everything that is decided, or refused, before the first change.
struct Plan {
    /// The workloads that exist.
    live: Vec<Value>,
    /// Those with ready pods, which are updated one at a time.
    serving: Vec<WorkloadUpgrade>,
    secrets: Vec<secret_storage::Change>,
    key: Option<NewKey>,
}

pub(super) async fn run(console: Console, options: &Options) -> anyhow::Result<Exit> {
    let target = &options.checks.target;
    options.checks.warn(console)?;
    if !target.dry_run {
        // `write` alone would create a default tier in a mistyped directory.
        load::read_existing(&target.dir)?;
        kubernetes::write(&target.dir, &[])?;
    }
    let mut installation = Installation::load(&target.dir).await?;
    upgrade::preflight::prepare(&installation.kubectl, &installation.values, &mut installation.objects).await?;
    preflight(console, &options.checks, &installation).await?;
    let plan = Plan::new(&installation, &target.dir, options.backup_key.as_deref()).await?;
    let steps = plan.steps(&installation);
    let switch = RouterSwitch::plan(&installation.kubectl, &mut installation.objects).await?;
    if !target.dry_run {
        let waiter = Waiter {
            console,
            kubectl: &installation.kubectl,
            timeout: options.timeout,
        };
        plan.apply(&installation, waiter).await?;
        switch.finish(&installation.kubectl).await?;
    }
    target.report(console, &steps, &summary(&installation.values))
}

async fn preflight(console: Console, checks: &check::Options, installation: &Installation) -> anyhow::Result<()> {
    let deadline = Instant::now() + IMAGE_REPORT_DELAY;
    let mut progress = Progress::new(console);
    progress.stage("checking the cluster");
    let report = loop {
        let report = checks.report(installation).await?;
        let blockers = Vec::from_iter(report.findings.iter().filter(|it| it.blocks()).map(|it| it.check));
        let only_images = !blockers.is_empty() && blockers.iter().all(|it| *it == Check::Images);
        if !only_images || checks.target.dry_run || Instant::now() >= deadline {
            break report;
        }
        progress.stage("waiting for the nodes to report newly loaded images");
        sleep(RECHECK_INTERVAL).await;
    };
    progress.done();
    if report.findings.iter().any(Finding::blocks) {
        checks.print(console, &report)?;
        let problem = Problem::new(
            "the preflight checks failed; the cluster is unchanged",
            "fix the blockers, or use --skip CHECK",
        );
        return Err(problem.exiting(Exit::Refused).into());
    }
    for finding in report.findings {
        console.remark(format_args!("warning: {}; {}", finding.problem, finding.remedy));
    }
    Ok(())
}

impl Plan {
    async fn new(installation: &Installation, dir: &Path, key_file: Option<&Path>) -> anyhow::Result<Self> {
        let Installation {
            values,
            kubectl,
            objects,
            ..
        } = installation;
        let live = kubectl
            .live(&Vec::from_iter(objects.iter().filter(|it| is_workload(it)).cloned()))
            .await?;
        let mut serving = Vec::new();
        for object in installation.servers() {
            if find(&live, &object).is_some_and(|it| Readiness::of(it).ready > 0) {
                serving.push(upgrade::workload(kubectl, values, object).await?);
            }
        }
        if serving.iter().any(|it| !it.changes.is_empty()) {
            upgrade::require_healthy(kubectl, &serving).await?;
        }
        let secrets = match values.secrets {
            SecretStorage::Cluster => {
                secret_storage::plan_changes(&kubernetes(&values.namespace).await?, dir, values).await?
            }
            SecretStorage::Folder => Vec::new(),
        };
        let key = NewKey::plan(values, dir, key_file).await?;
        Ok(Self {
            live,
            serving,
            secrets,
            key,
        })
    }

    fn part(&self, object: &Value) -> Option<&WorkloadUpgrade> {
        self.serving.iter().find(|it| it.object == *object)
    }

    fn steps(&self, installation: &Installation) -> Vec<Step> {
        let namespaces = installation.stage(Stage::Namespaces);
        let mut steps = Vec::from_iter(
            namespaces
                .iter()
                .chain(&installation.addons)
                .map(|it| Step::on("apply", it)),
        );
        if addons::directory::coredns(&installation.values).is_some() {
            steps.push(Step::new(
                "patch",
                format!("{}/deployment/{COREDNS}", addons::NAMESPACE),
            ));
        }
        steps.extend(self.key.iter().map(NewKey::step));
        steps.extend(
            self.secrets
                .iter()
                .map(|it| Step::new("write", it.name.replace('/', "/secret/"))),
        );
        for object in installation.objects.iter().skip(namespaces.len()) {
            steps.push(match self.part(object) {
                Some(part) if part.changes.is_empty() => Step::on("unchanged", object),
                Some(part) => Step {
                    detail: part.changes.join(", "),
                    ..Step::on("update", object)
                },
                None if is_workload(object) && find(&self.live, object).is_none() => Step::on("create", object),
                None => Step::on("apply", object),
            });
        }
        steps
    }

    async fn apply(mut self, installation: &Installation, waiter: Waiter<'_>) -> anyhow::Result<()> {
        let Installation { values, kubectl, .. } = installation;
        kubectl.apply(&installation.stage(Stage::Namespaces)).await?;
        let mut addons = installation.addons.clone();
        kubectl.apply(&addons).await?;
        let dns = addons::directory::coredns(values);
        if let Some(settings) = dns.filter(|_| !values.is_node_local()) {
            addons.extend(installation.patch_coredns(settings, false).await?);
        }
        waiter.ready("add-ons", &addons).await?;
        if let Some(settings) = dns {
            installation.switch_dns(settings).await?;
        }
        if let Some(key) = self.key.take() {
            key.create(waiter.console).await?;
        }
        for secret in std::mem::take(&mut self.secrets) {
            secret.apply().await?;
        }
        kubectl.apply(&installation.stage(Stage::Configuration)).await?;
        upgrade::prepare_route(kubectl, &installation.stage(Stage::Traffic)).await?;
        let failed = Vec::from_iter(self.live.iter().filter(|it| has_condition(it, "Failed")).cloned());
        waiter.delete("failed Jobs", &failed).await?;
        let early = installation.objects.iter().filter(|it| Stage::is_created_early(it));
        let early = early.filter(|it| find(&self.live, it).is_none());
        kubectl.apply(&Vec::from_iter(early.cloned())).await?;
        for stage in Stage::WITH_PODS {
            self.apply_stage(installation, waiter, stage).await?;
        }
        kubectl.apply(&installation.stage(Stage::Traffic)).await
    }

    async fn apply_stage(&self, installation: &Installation, waiter: Waiter<'_>, stage: Stage) -> anyhow::Result<()> {
        let mut workloads = installation.stage(stage);
        // Workloads without ready pods start together, because they may wait for each other.
        let harmless = workloads
            .iter()
            .filter(|it| self.part(it).is_none_or(|part| part.changes.is_empty()));
        waiter.kubectl.apply(&Vec::from_iter(harmless.cloned())).await?;
        let serving = Vec::from_iter(workloads.iter().filter_map(|it| self.part(it)).cloned());
        if serving.iter().any(|it| !it.changes.is_empty()) {
            upgrade::roll(waiter.console, waiter.kubectl, &serving, waiter.timeout.duration).await?;
        }
        for (deployment, repository) in self.pools_without_models(&installation.values, stage) {
            workloads.retain(|it| name(it) != deployment);
            waiter.console.remark(format_args!(
                "not waiting for {deployment}, which needs models in {repository}"
            ));
        }
        waiter.ready(stage.title(), &workloads).await
    }

    /// Pools that read S3 directly and have no ready pod: their bucket can only be filled after the install.
    fn pools_without_models<'a>(&self, values: &'a Values, stage: Stage) -> Vec<(String, &'a str)> {
        let Some(platform) = values.platform.as_ref().filter(|_| stage == Stage::Inference) else {
            return Vec::new();
        };
        let serves = |pool: &str| {
            let deployment = deployment_name(pool);
            self.serving
                .iter()
                .any(|it| kind(&it.object) == "Deployment" && name(&it.object) == deployment)
        };
        // Traffic must not move from a pool that serves to one that does not.
        let takes_over = platform
            .active_pool()
            .filter(|_| platform.pools.keys().any(|pool| serves(pool)));
        platform
            .pools
            .iter()
            .filter(|(pool, _)| !serves(pool) && takes_over != Some(pool.as_str()))
            .filter_map(|(pool, settings)| Some((deployment_name(pool), settings.repository.as_deref()?)))
            .collect()
    }
}

fn summary(values: &Values) -> String {
    match &values.platform {
        Some(platform) => format!(
            "installed: Triton is at http://triton.{}.svc:8000; docs/triton.md shows how to deploy a model",
            platform.namespace
        ),
        None => format!(
            "installed: the data tier is ready in the namespace {}",
            values.namespace
        ),
    }
}
