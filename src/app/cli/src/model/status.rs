//! `model status`.

use quorate_api::inference::Outcomes;
use quorate_output::time::moment;
use quorate_output::{Console, Exit, Tone, table};
use quorate_registry::client::Client;
use quorate_registry::wire::{DeploymentState, DeploymentView, Filter, PodView};

const EVENTS_SHOWN: usize = 10;

pub(super) async fn run(console: Console, client: &Client, filter: &Filter) -> anyhow::Result<Exit> {
    let status = client.status(filter).await?;
    if console.json {
        console.document(&status)?;
        return Ok(Exit::Ok);
    }
    if status.deployments.is_empty() {
        console.line("no deployments found; start one with: quorate model deploy NAME VERSION");
    } else {
        let rows = status.deployments.iter().map(deployment_row).collect();
        console.line(table(console, &["pool", "model", "version", "previous", "state"], rows));
    }
    for it in status.deployments.iter().filter(|it| !it.detail.is_empty()) {
        console.line(format_args!("{}/{}: {}", it.pool, it.model, it.detail));
        if let Some(canary) = &it.canary {
            let rows = vec![
                calls_row(it.candidate, "canary", canary.calls.canary),
                calls_row(it.stable, "stable", canary.calls.stable),
            ];
            console.line(table(console, &["version", "calls", "errors", "mean latency"], rows));
        }
    }
    if status.pods.is_empty() {
        console.line("no syncer reports");
    } else {
        let rows = status.pods.iter().map(pod_row).collect();
        console.line(table(console, &["pool", "pod", "state", "serving"], rows));
    }
    for event in status.events.iter().take(EVENTS_SHOWN).rev() {
        console.line(format_args!(
            "{}  {}/{} [{}]",
            moment(event.at_ms),
            event.pool,
            event.message,
            event.author
        ));
    }
    Ok(Exit::Ok)
}

fn deployment_row(it: &DeploymentView) -> Vec<(String, Tone)> {
    let (state, tone) = match it.state {
        DeploymentState::Serving => ("serving", Tone::Good),
        DeploymentState::RollingOut if it.canary.is_some() => ("canary", Tone::Warning),
        DeploymentState::RollingOut => ("rolling out", Tone::Warning),
        DeploymentState::RolledBack => ("rolled back", Tone::Bad),
        DeploymentState::Syncing => ("syncing", Tone::Warning),
        DeploymentState::Unavailable => ("unavailable", Tone::Bad),
        DeploymentState::Undeployed => ("undeployed", Tone::Plain),
    };
    let number = |version: Option<u64>| (version.map_or_else(|| "-".to_owned(), |it| it.to_string()), Tone::Plain);
    vec![
        (it.pool.clone(), Tone::Plain),
        (it.model.clone(), Tone::Strong),
        number(it.stable),
        number(it.previous),
        (state.to_owned(), tone),
    ]
}

fn calls_row(version: Option<u64>, role: &str, calls: Outcomes) -> Vec<(String, Tone)> {
    let latency = calls
        .latency()
        .map(|mean| format!("{:.1} ms", mean.as_secs_f64() * 1000.0));
    vec![
        (format!("{} ({role})", version.unwrap_or_default()), Tone::Strong),
        (calls.calls.to_string(), Tone::Plain),
        (
            format!("{} ({:.1} %)", calls.failed, calls.error_rate() * 100.0),
            Tone::Plain,
        ),
        (latency.unwrap_or_else(|| "-".to_owned()), Tone::Plain),
    ]
}

fn pod_row(it: &PodView) -> Vec<(String, Tone)> {
    let state = if !it.live {
        (format!("no report since {}", moment(it.seen_ms)), Tone::Bad)
    } else if !it.report.triton_up {
        ("Triton down".to_owned(), Tone::Bad)
    } else if it.report.ready {
        ("ready".to_owned(), Tone::Good)
    } else {
        ("not ready".to_owned(), Tone::Warning)
    };
    let serving: Vec<_> = it
        .report
        .serving
        .iter()
        .map(|(model, version)| format!("{model} {version}"))
        .collect();
    vec![
        (it.pool.clone(), Tone::Plain),
        (it.pod.clone(), Tone::Strong),
        state,
        (serving.join(", "), Tone::Plain),
    ]
}
