//! `storage policy`: lists and edits replication policies.

use std::time::Duration;

use clap::{ArgGroup, Args};
use quorate_api::rest::{OperationReply, PolicyView, StoragePolicyRequest};
use quorate_model::seaweedfs::Placement;
use quorate_output::{Console, Exit, Problem, Tone, table};
use quorate_planner::seaweedfs::{Forecast, compliance, effective_policies};
use quorate_supervisor::seaweedfs::{DirectError, DirectOptions, policy_view, requested_edit};
use serde_json::json;
use tokio::time::{sleep, timeout};

use super::target::{Target, failure, status};
use crate::global::Global;
use crate::operation::{self, ApiOptions, Supervised};

/// How long a committed policy may take to reach the filers.
const APPLIED_WITHIN: Duration = Duration::from_secs(90);
const POLL_EVERY: Duration = Duration::from_millis(200);

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("setting").args(["copies", "default"]).multiple(true)))]
pub(super) struct PolicyOptions {
    #[command(flatten)]
    target: Target,
    #[command(flatten)]
    api: ApiOptions,
    /// The bucket, or a filer directory outside the buckets such as /data/logs; omit it to list all policies
    #[arg(value_name = "BUCKET|PATH", requires = "change", group = "subject")]
    bucket: Option<String>,
    /// Enable or change the default policy, which covers every bucket without its own
    #[arg(long, group = "subject")]
    default: bool,
    /// The target number of copies [default with --default: SeaweedFS's configured replication]
    #[arg(long, value_name = "N", requires = "subject", group = "change")]
    copies: Option<usize>,
    /// Writes stop below this many copies [default: one less than --copies, but at least 1; with --default, 2]
    #[arg(long, value_name = "N", requires = "setting")]
    minimum: Option<usize>,
    /// The failure domain that no two copies share [default: servers]
    #[arg(long, value_parser = ["servers", "racks", "centers"], requires = "setting")]
    apart: Option<String>,
    /// How long a server may be down before its volumes are copied [default: the supervisors' `grace_s`]
    #[arg(long, value_name = "SECONDS", requires = "setting")]
    grace: Option<u32>,
    /// MiB/s per copy; 0: no limit [default: the supervisors' `rate_mib`]
    #[arg(long, value_name = "MIB", requires = "setting")]
    rate: Option<u32>,
    /// Remove the policy
    #[arg(long, requires = "subject", group = "change")]
    remove: bool,
    /// Show the effect and change nothing
    #[arg(long, requires = "subject")]
    dry_run: bool,
}

pub(super) async fn policy(console: Console, global: &Global, mut options: PolicyOptions) -> anyhow::Result<Exit> {
    if options.bucket.is_none() && !options.default {
        return show(console, &list(console, global, options).await?, false);
    }
    let body = StoragePolicyRequest {
        cluster: None,
        why: options.api.why(),
        dry_run: options.dry_run,
        bucket: options.bucket,
        default: options.default,
        copies: options.copies,
        minimum: options.minimum,
        failure_domain: options.apart,
        grace_s: options.grace,
        rate_mib: options.rate,
        remove: options.remove,
    };
    let edit = requested_edit(&body).map_err(|it| failure(DirectError::Rejected(it)))?;
    if let Some(supervised) = options.target.connect(console, global, &options.api).await?
        && let Some(reply) = supervised.submit("/v1/storage/policy", &body).await?
    {
        return follow(console, &supervised, &reply, body.default).await;
    }
    options.target.complete(global, options.api.cluster.as_deref())?;
    let direct = options.target.direct(console, DirectOptions::default());
    let effect = Box::pin(direct.edit_policy(&edit, body.dry_run))
        .await
        .map_err(failure)?;
    effect.warnings.iter().for_each(|warning| console.remark(warning));
    if body.dry_run {
        return show_forecast(console, &effect).map(|()| Exit::Ok);
    }
    show(console, &read(&options.target, Vec::new()).await?, body.default)
}

/// Lists the committed policies. Without a quorum or a replicated record, it reads the filers.
async fn list(console: Console, global: &Global, mut options: PolicyOptions) -> anyhow::Result<Vec<PolicyView>> {
    let reported = match options.target.connect(console, global, &options.api).await {
        Ok(Some(supervised)) => match status(&supervised).await {
            Ok(status) if status.policy_index > 0 => return Ok(status.policies),
            other => Some(other.map(|it| it.policies)),
        },
        Ok(None) => None,
        Err(error) => Some(Err(error)),
    };
    match options.target.complete(global, options.api.cluster.as_deref()) {
        Ok(()) => read(&options.target, reported.and_then(Result::ok).unwrap_or_default()).await,
        Err(no_master) => reported.ok_or(no_master)?,
    }
}

/// Reads the policies from the filers. If their file is missing, the policies that the supervisors have `reported` still
/// apply, and they will restore it.
async fn read(target: &Target, reported: Vec<PolicyView>) -> anyhow::Result<Vec<PolicyView>> {
    let client = target.client();
    let topology = client
        .poll_topology()
        .await
        .map_err(|it| failure(DirectError::Masters(it)))?;
    let config = client
        .filer_config()
        .await
        .map_err(|it| failure(DirectError::Filers(it)))?;
    if let Some(why) = config.file_error {
        return Err(failure(DirectError::PolicyFile(why)));
    }
    if config.file.is_none() && reported.iter().any(|it| !it.is_default) {
        return Ok(reported);
    }
    let by_default = reported.iter().any(|it| it.is_default);
    let policies = effective_policies(
        &config.file.clone().unwrap_or_default(),
        by_default,
        Some(&config),
        &topology,
    );
    Ok(compliance(&topology, &policies, &config)
        .iter()
        .map(policy_view)
        .collect())
}

/// Waits until the filers apply a committed edit.
async fn follow(
    console: Console,
    supervised: &Supervised,
    reply: &OperationReply,
    is_default: bool,
) -> anyhow::Result<Exit> {
    let warnings = reply.details["warnings"].as_array().into_iter().flatten();
    warnings
        .filter_map(|it| it.as_str())
        .for_each(|warning| console.remark(warning));
    let index = match reply.index {
        Some(index) => index,
        None if console.json => return console.document(&reply.details).map(|()| Exit::Ok),
        None => return operation::print(console, reply),
    };
    console.remark(format_args!("the policy is committed as event #{index}"));
    if !supervised.wait {
        return if console.json {
            operation::print(console, reply)
        } else {
            Ok(Exit::Ok)
        };
    }
    console.remark("waiting until the filers apply it; --no-wait skips this");
    let applied = async {
        loop {
            match status(supervised).await {
                Ok(status) if status.policy_index >= index => return status.policies,
                _ => sleep(POLL_EVERY).await,
            }
        }
    };
    let policies = timeout(APPLIED_WITHIN, applied).await.map_err(|_| {
        let what = format!(
            "the policy is committed, but has not reached the filers within {} s",
            APPLIED_WITHIN.as_secs()
        );
        Problem::new(what, "the supervisors keep trying; see `quorate doctor`")
    })?;
    show(console, &policies, is_default)
}

fn show_forecast(console: Console, effect: &Forecast) -> anyhow::Result<()> {
    if console.json {
        return console.document(&json!({
            "bucket": effect.name, "replication": effect.rule.map(|rule| rule.to_string()), "volumes": effect.volumes,
            "bytes": effect.estimate.bytes, "repair_s": effect.estimate.seconds, "volumes_waiting": effect.waiting,
            "warnings": effect.warnings,
        }));
    }
    effect.lines().iter().for_each(|line| console.line(line));
    Ok(())
}

/// Scripts take each JSON element for a bucket, so the default policy is included only `with_default`.
fn show(console: Console, policies: &[PolicyView], with_default: bool) -> anyhow::Result<Exit> {
    if console.json {
        let element = |it: &PolicyView| {
            let copies = it
                .volumes_by_copies
                .iter()
                .enumerate()
                .flat_map(|(copies, volumes)| std::iter::repeat_n(copies, *volumes));
            json!({
                "bucket": it.bucket, "copies": it.copies, "minimum": it.minimum, "apart": it.failure_domain,
                "grace_s": it.grace_s, "rate_mib": it.rate_mib,
                "replication": it.replication, "copies_of_volumes": copies.collect::<Vec<_>>(),
            })
        };
        console.document(
            &policies
                .iter()
                .filter(|it| with_default || !it.is_default)
                .map(element)
                .collect::<Vec<_>>(),
        )?;
    } else if policies.is_empty() {
        console.line("no bucket has a policy of its own");
    } else {
        let head = [
            "bucket",
            "copies",
            "minimum",
            "on different",
            "grace",
            "rate",
            "new data gets",
            "volumes with all copies",
        ];
        console.line(table(console, &head, policies.iter().map(row).collect()));
    }
    Ok(Exit::Ok)
}

fn row(policy: &PolicyView) -> Vec<(String, Tone)> {
    let with_at_least = |copies| policy.volumes_by_copies.iter().skip(copies).sum::<usize>();
    let (complete, all) = (with_at_least(policy.copies), with_at_least(0));
    let tone = |good: bool| if good { Tone::Good } else { Tone::Warning };
    let or_default = |number: Option<u32>, unit: &str| {
        number.map_or_else(|| "default".to_owned(), |number| format!("{number} {unit}"))
    };
    let gets = match policy
        .replication
        .as_ref()
        .and_then(|rule| rule.parse().ok())
        .map(Placement::from_number)
    {
        Some(rule) if !policy.writable => (format!("no room ({rule})"), Tone::Bad),
        Some(rule) => (
            format!("{} copies ({rule})", rule.copies()),
            tone(rule.copies() >= policy.copies),
        ),
        None => ("default".to_owned(), tone(false)),
    };
    vec![
        (policy.bucket.clone(), Tone::Strong),
        (policy.copies.to_string(), Tone::Plain),
        (policy.minimum.to_string(), Tone::Plain),
        (policy.failure_domain.clone(), Tone::Plain),
        (or_default(policy.grace_s, "s"), Tone::Plain),
        (or_default(policy.rate_mib, "MiB/s"), Tone::Plain),
        gets,
        (format!("{complete} of {all}"), tone(complete == all)),
    ]
}
