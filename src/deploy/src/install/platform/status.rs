//! `platform status`: the workloads' readiness, and the supervisors' view of the data tier.

use std::time::Duration;

use quorate_api::rest::StatusView;
use quorate_output::{Console, Exit, Tone, table};
use serde::Serialize;
use serde_json::{Value, json};

use super::installation::Installation;
use super::options::Target;
use super::wait;
use crate::install::kubectl::Kubectl;
use crate::kubernetes::inspect::{Readiness, find, is_workload, namespace, pod_problem, reference};

const STATUS_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Debug, Serialize)]
struct Row {
    namespace: String,
    name: String,
    ready: u64,
    desired: u64,
    healthy: bool,
    state: String,
}

impl Row {
    fn new(wanted: &Value, live: Option<&Value>, pods: &[Value]) -> Self {
        let Readiness {
            ready,
            desired,
            complete,
        } = Readiness::of(live.unwrap_or(wanted));
        let state = match live {
            None => "not installed".to_owned(),
            Some(_) if complete => "ready".to_owned(),
            Some(live) => pod_problem(live, pods).unwrap_or_else(|| "rolling out".to_owned()),
        };
        Self {
            namespace: namespace(wanted).to_owned(),
            name: reference(wanted),
            ready,
            desired,
            healthy: complete,
            state,
        }
    }

    fn cells(self) -> Vec<(String, Tone)> {
        vec![
            (self.namespace, Tone::Plain),
            (self.name, Tone::Strong),
            (format!("{}/{}", self.ready, self.desired), Tone::Plain),
            (self.state, if self.healthy { Tone::Good } else { Tone::Bad }),
        ]
    }
}

pub(super) async fn run(console: Console, target: &Target) -> anyhow::Result<Exit> {
    let installation = Installation::load(&target.dir).await?;
    let mut wanted = installation.servers();
    wanted.extend(installation.addons.iter().filter(|it| is_workload(it)).cloned());
    let live = installation.kubectl.live(&wanted).await?;
    let unready = Vec::from_iter(live.iter().filter(|it| !Readiness::of(it).complete).cloned());
    let pods = wait::pods(&unready).await?;
    let rows = Vec::from_iter(wanted.iter().map(|it| Row::new(it, find(&live, it), &pods)));
    let tier = tier(&installation.kubectl).await;
    let healthy = rows.iter().all(|row| row.healthy) && matches!(tier, Ok((true, _)));
    if console.json {
        let (view, error) = (
            tier.as_ref().ok().map(|(_, view)| view),
            tier.as_ref().err().map(ToString::to_string),
        );
        console.document(&json!({"healthy": healthy, "workloads": rows, "tier": view, "tier_error": error}))?;
    } else {
        console.line(table(
            console,
            &["namespace", "workload", "ready", "state"],
            rows.into_iter().map(Row::cells).collect(),
        ));
        match tier {
            Ok((_, view)) => {
                let overview = view.summarize();
                console.line(format_args!("data tier: {}: {}", overview.state, overview.summary));
            }
            Err(error) => console.line(format_args!("data tier: unknown: {error}")),
        }
    }
    Ok(if healthy { Exit::Ok } else { Exit::Degraded })
}

/// Whether the tier is healthy, and its status.
async fn tier(kubectl: &Kubectl) -> anyhow::Result<(bool, StatusView)> {
    let output = kubectl.in_supervisor(&["status", "--json"], STATUS_TIMEOUT).await?;
    anyhow::ensure!(
        !output.stdout.is_empty(),
        "{}",
        String::from_utf8_lossy(&output.stderr).trim()
    );
    Ok((output.status.success(), serde_json::from_slice(&output.stdout)?))
}
