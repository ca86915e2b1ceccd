//! `model deploy`, `promote`, `rollback` and `undeploy`: request a change and wait for the pods.

use std::time::Duration;

use quorate_output::{Console, Exit, Problem, Progress};
use quorate_registry::client::Client;
use quorate_registry::rollout::{Policy, Strategy, Versions};
use quorate_registry::wire::{Action, DeploymentState, DeploymentView, Filter};
use tokio::time::{Instant, sleep, timeout_at};

const POLL: Duration = Duration::from_millis(500);
/// After a failed rollout, the command waits this many polls for the pods to return to the stable version.
const RECOVERY_POLLS: u32 = 120;

#[derive(Debug, Clone, clap::Args)]
pub(super) struct DeployOptions {
    /// The model's name
    name: String,
    /// The pool of Triton pods
    #[arg(long, default_value = "default")]
    pool: String,
    /// Return once the registry has accepted the change
    #[arg(long)]
    no_wait: bool,
    /// Stop waiting after this long, such as 90s or 5m; a bare number is seconds. The rollout continues
    #[arg(long, default_value = "15m", value_name = "TIME", value_parser = quorate_output::timeout::seconds)]
    timeout: Duration,
}

#[derive(Debug, clap::Args)]
pub(super) struct Candidates {
    /// The version's number
    version: u64,
    /// Further pairs of NAME VERSION. All form one rollout and one rollback, and each pod is drained while it changes
    #[arg(value_name = "MORE")]
    more: Vec<String>,
    /// `recreate` drains each pod and unloads the old version first. A model keeps its strategy, which is `overlap` at first
    #[arg(long, value_parser = ["overlap", "recreate"])]
    strategy: Option<String>,
    /// One pod takes the version and this share of the model's stateless calls, until `model promote` or `model rollback`
    #[arg(long, value_name = "PERCENT", value_parser = clap::value_parser!(u8).range(1..=99), conflicts_with = "more")]
    canary: Option<u8>,
    /// Keep the version even if it fails more calls or is slower, as after a deliberate change of its inputs
    #[arg(long)]
    accept_errors: bool,
}

impl Candidates {
    pub(super) fn action(self, options: &DeployOptions) -> Result<Action, Problem> {
        let usage = |problem: String| {
            Problem::usage(
                problem,
                "write, for example: quorate model deploy tokenizer 2 encoder 5",
            )
        };
        let (version, mut with, mut words) = (self.version, Versions::new(), self.more.into_iter());
        while let Some(name) = words.next() {
            let number = words.next().and_then(|word| word.parse().ok());
            let number =
                number.ok_or_else(|| usage(format!("model {name:?} is not followed by a version's number")))?;
            if name == options.name || with.insert(name.clone(), number).is_some() {
                return Err(usage(format!("model {name:?} is named twice")));
            }
        }
        let strategy = self.strategy.map(|name| {
            if name == "recreate" {
                Strategy::Recreate
            } else {
                Strategy::Overlap
            }
        });
        let policy = Policy {
            canary: self.canary,
            accept_errors: self.accept_errors,
        };
        Ok(if policy != Policy::default() {
            Action::DeployWithPolicy {
                version,
                with,
                strategy,
                policy,
            }
        } else if with.is_empty() && strategy.is_none() {
            Action::Deploy { version }
        } else {
            Action::DeployWith {
                version,
                with,
                strategy,
            }
        })
    }
}

#[derive(Debug, PartialEq, Eq)]
enum Verdict {
    Pending,
    Done,
    Failed,
}

pub(super) async fn run(
    console: Console,
    client: &Client,
    options: &DeployOptions,
    action: Action,
) -> anyhow::Result<Exit> {
    let DeployOptions { name, pool, .. } = options;
    let accepted = client.change(pool, name, action).await?;
    for model in &accepted.without_samples {
        console.remark(format_args!(
            "warning: this version of {model} has no samples.json, so only clients' requests will test it"
        ));
    }
    let others = accepted.with.iter().map(|(name, version)| (name, Some(*version)));
    let deadline = Instant::now() + options.timeout;
    for (name, target) in [(name, accepted.target)]
        .into_iter()
        .chain(others)
        .filter(|_| !options.no_wait)
    {
        let options = DeployOptions {
            name: name.clone(),
            ..options.clone()
        };
        let (mut progress, mut last) = (Progress::new(console), None);
        let result = timeout_at(deadline, follow(client, &options, target, &mut progress, &mut last)).await;
        progress.done();
        result.ok().transpose()?;
        check(&options, target, last.as_ref())?;
        let canary = last.and_then(|view| view.canary);
        match target {
            _ if console.json => {}
            Some(version) if let Some(canary) = canary => {
                let (pod, percent) = (canary.pod, canary.percent);
                console.line(format_args!(
                    "pod {pod} serves {name} version {version} to {percent} % of the calls"
                ));
                console.remark(format_args!(
                    "compare with `quorate model status {name}`, then run `quorate model promote {name}` or `quorate model rollback {name}`"
                ));
            }
            Some(version) => console.line(format_args!("pool {pool} serves {name} version {version}")),
            None => console.line(format_args!("pool {pool} does not serve {name}")),
        }
    }
    if console.json {
        console.document(&accepted)?;
    } else if options.no_wait {
        console.line(format_args!("accepted; follow it with: quorate model status {name}"));
    }
    Ok(Exit::Ok)
}

/// Polls until the change has ended, keeping the latest view in `last`.
async fn follow(
    client: &Client,
    options: &DeployOptions,
    target: Option<u64>,
    progress: &mut Progress,
    last: &mut Option<DeploymentView>,
) -> quorate_registry::Result<()> {
    let filter = Filter {
        model: Some(options.name.clone()),
        pool: Some(options.pool.clone()),
    };
    let mut recovery_polls = 0;
    loop {
        match client.status(&filter).await {
            Err(error) if error.is_transient() => progress.stage(error),
            status => {
                let view = last.insert(status?.deployments.pop().unwrap_or_default());
                match verdict(view, target) {
                    Verdict::Pending => {}
                    Verdict::Failed if !view.settled && view.candidate.is_none() && recovery_polls < RECOVERY_POLLS => {
                        recovery_polls += 1;
                    }
                    Verdict::Done | Verdict::Failed => return Ok(()),
                }
                progress.stage(&view.detail);
            }
        }
        sleep(POLL).await;
    }
}

fn verdict(view: &DeploymentView, target: Option<u64>) -> Verdict {
    if target.is_some() && view.candidate == target {
        view.canary.as_ref().map_or(Verdict::Pending, |_| Verdict::Done)
    } else if view.stable != target {
        Verdict::Failed
    } else if matches!(view.state, DeploymentState::Syncing | DeploymentState::Unavailable) {
        Verdict::Pending
    } else {
        Verdict::Done
    }
}

fn check(options: &DeployOptions, target: Option<u64>, last: Option<&DeploymentView>) -> Result<(), Problem> {
    let DeployOptions {
        name, pool, timeout, ..
    } = options;
    let subject = format!("model `{name}` in pool `{pool}`");
    let Some(view) = last.filter(|view| verdict(view, target) != Verdict::Pending) else {
        let detail = last.map_or("the registry did not respond", |view| view.detail.as_str());
        return Err(Problem::new(
            format!("{subject}: not finished after {} s ({detail})", timeout.as_secs_f64()),
            format!("the change continues; follow it with `quorate model status {name}`"),
        ));
    };
    if verdict(view, target) == Verdict::Done {
        return Ok(());
    }
    let Some(failed) = view.failed.as_ref().filter(|failed| Some(failed.version) == target) else {
        return Err(Problem::new(
            format!("{subject} was changed by another request"),
            format!("see `quorate model status {name}`"),
        ));
    };
    let pod = failed
        .pod
        .as_ref()
        .map(|pod| format!(" on pod {pod}"))
        .unwrap_or_default();
    let stable = view.stable.map_or_else(
        || "no version is deployed".to_owned(),
        |version| format!("version {version} stays deployed"),
    );
    Err(Problem::new(
        format!(
            "{subject}: version {} was rolled back{pod}: {}",
            failed.version, failed.failure
        ),
        format!("{stable}; correct the cause and deploy again"),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_is_done_only_when_its_target_is_served() {
        for (target, stable, candidate, state, expected) in [
            (Some(2), Some(1), Some(2), DeploymentState::RollingOut, Verdict::Pending),
            (Some(2), Some(2), None, DeploymentState::Unavailable, Verdict::Pending),
            (Some(2), Some(2), None, DeploymentState::Serving, Verdict::Done),
            (Some(2), Some(1), None, DeploymentState::RolledBack, Verdict::Failed),
            (Some(2), Some(1), Some(3), DeploymentState::RollingOut, Verdict::Failed),
            (Some(1), Some(1), None, DeploymentState::RolledBack, Verdict::Done),
            (None, None, None, DeploymentState::Syncing, Verdict::Pending),
            (None, None, None, DeploymentState::Undeployed, Verdict::Done),
        ] {
            let view = DeploymentView {
                state,
                stable,
                candidate,
                ..DeploymentView::default()
            };
            assert_eq!(verdict(&view, target), expected, "{target:?}: {view:?}");
        }
    }
}
