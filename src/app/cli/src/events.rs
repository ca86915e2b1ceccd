//! `events`: the committed events of all engines, in log order.
//!
//! Before log format 3, Redis and SeaweedFS have no events. Their repairs are then read from the status and merged in by time.
//! The JSON output always has these repairs too.

use std::cmp::Reverse;
use std::collections::VecDeque;
use std::time::Duration;

use quorate_api::rest::{EngineView, EventPage, EventView, RepairView, StatusView};
use quorate_model::redis::is_same_takeover;
use quorate_output::api::problem;
use quorate_output::time;
use quorate_output::{Console, Exit};
use serde::Serialize;

use super::connect::client;
use super::global::Global;

/// Each supervisor timestamps a takeover at its own poll, so matching reports this close together are the same
/// incident.
const SAME_WITHIN_MS: u64 = 1000;
/// How often `--follow` polls for new events.
const FOLLOW_EVERY: Duration = Duration::from_millis(500);
/// How many repairs are remembered for deduplication; far more than the supervisors keep.
const SEEN_MAX: usize = 4096;

#[derive(Debug, Clone, Copy, clap::Args)]
pub(super) struct EventsOptions {
    /// Keep printing new ones until Ctrl-C
    #[arg(long, short)]
    follow: bool,
    /// Only those after this log index
    #[arg(long, value_name = "INDEX")]
    after: Option<u64>,
    /// How many at most. With --after, repairs of Redis and SeaweedFS do not count
    #[arg(long, value_name = "N", default_value_t = 100, value_parser = clap::value_parser!(u16).range(1..=1000))]
    limit: u16,
}

/// A repair or incident in a Redis or SeaweedFS cluster.
#[derive(Debug, Clone, Serialize)]
struct Repair {
    engine: &'static str,
    cluster: String,
    #[serde(flatten)]
    view: RepairView,
}

/// One batch of output. Both lists are ordered oldest first.
#[derive(Debug, Serialize)]
struct Page {
    #[serde(flatten)]
    decisions: EventPage,
    repairs: Vec<Repair>,
}

/// The repairs that were already seen. Timestamps cannot identify new ones: a repair may be committed late, or get its
/// offset gap afterwards.
#[derive(Debug, Default)]
struct SeenRepairs(VecDeque<Repair>);

pub(super) async fn run(console: Console, global: &Global, options: EventsOptions) -> anyhow::Result<Exit> {
    let client = client(global)?;
    let mut seen = SeenRepairs::default();
    let decisions = client.events(options.after, Some(options.limit)).await;
    // Query every supervisor: a former leader still holds the repairs that it made.
    let statuses = client.status_of_each().await;
    let mut page = Page {
        decisions: decisions.map_err(problem)?,
        repairs: seen.add(statuses.map_err(problem)?.iter().flat_map(repairs).collect()),
    };
    match options.after {
        Some(_) => page.begin_at_first_decision(),
        None => page.drop_logged_repairs(console).keep_newest(options.limit.into()),
    }
    loop {
        print(console, page.drop_logged_repairs(console), options.follow)?;
        if !options.follow {
            return Ok(Exit::Ok);
        }
        tokio::time::sleep(FOLLOW_EVERY).await;
        let decisions = client.events(Some(page.decisions.next), Some(options.limit)).await;
        page.decisions = decisions.map_err(problem)?;
        page.repairs = seen.add(repairs(&client.status().await.map_err(problem)?).collect());
    }
}

fn repairs(status: &StatusView) -> impl Iterator<Item = Repair> {
    let redis = status.redis.iter().map(|it| ("Redis", &it.name, &it.repairs));
    let stores = status.seaweedfs.iter();
    let stores = stores.flat_map(|it| [&it.incidents, &it.repairs].map(|views| ("SeaweedFS", &it.name, views)));
    redis.chain(stores).flat_map(|(engine, name, views)| {
        views.iter().map(move |view| Repair {
            engine,
            cluster: name.clone(),
            view: view.clone(),
        })
    })
}

impl Repair {
    /// Whether `other` is the same incident and adds no information.
    fn covers(&self, other: &Self) -> bool {
        let (own, others) = (&self.view, &other.view);
        let is_duplicate = own.problem == others.problem
            && own.at_unix_ms.abs_diff(others.at_unix_ms) < SAME_WITHIN_MS
            && own.steps.len() >= others.steps.len();
        (self.engine, &self.cluster) == (other.engine, &other.cluster)
            && (is_duplicate || is_same_takeover(&own.steps, &others.steps))
    }

    fn line(&self) -> String {
        let Self { engine, cluster, view } = self;
        let failed = view.failed.as_deref();
        let outcome = failed.map_or_else(|| view.steps.join("; "), |why| format!("failed: {why}"));
        let at = time::moment(view.at_unix_ms);
        format!("{at}  {engine} {cluster}: {}: {outcome}", view.problem)
    }
}

impl SeenRepairs {
    /// Records `repairs` and returns those not seen before, oldest first.
    fn add(&mut self, mut repairs: Vec<Repair>) -> Vec<Repair> {
        repairs.sort_by_key(|repair| (Reverse(repair.view.steps.len()), repair.view.at_unix_ms));
        repairs.retain(|repair| {
            let is_new = !self.0.iter().any(|seen| seen.covers(repair));
            self.0.extend(is_new.then(|| repair.clone()));
            is_new
        });
        self.0.drain(..self.0.len().saturating_sub(SEEN_MAX));
        repairs.sort_by_key(|repair| repair.view.at_unix_ms);
        repairs
    }
}

impl Page {
    /// Text output would otherwise show a repair twice.
    fn drop_logged_repairs(&mut self, console: Console) -> &mut Self {
        let logged = &self.decisions.clusters;
        self.repairs
            .retain(|it| console.json || !logged.contains(&format!("{}/{}", it.engine.to_lowercase(), it.cluster)));
        self
    }

    /// Drops repairs that are not newer than the first event. Not every repair has a log index, so that event's time
    /// stands in for `--after`.
    fn begin_at_first_decision(&mut self) {
        let first = self.decisions.events.first().map_or(u64::MAX, |it| it.at_unix_ms);
        self.repairs.retain(|repair| repair.view.at_unix_ms > first);
    }

    fn keep_newest(&mut self, limit: usize) {
        let (events, repairs) = (&mut self.decisions.events, &mut self.repairs);
        while events.len() + repairs.len() > limit {
            let oldest_repair = repairs.first().map_or(u64::MAX, |it| it.view.at_unix_ms);
            if events.first().is_some_and(|event| event.at_unix_ms <= oldest_repair) {
                events.remove(0);
            } else {
                repairs.remove(0);
            }
        }
    }
}

fn print(console: Console, page: &Page, follow: bool) -> anyhow::Result<()> {
    let Page { decisions, repairs } = page;
    if console.json && !follow {
        return console.document(page);
    }
    if console.json {
        decisions.events.iter().try_for_each(|event| console.record(event))?;
        return repairs.iter().try_for_each(|repair| console.record(repair));
    }
    if decisions.gap {
        console.remark("(older events are no longer kept)");
    }
    // Clocks differ between leaders, so events keep their log order.
    let mut repairs = repairs.iter().peekable();
    for event in &decisions.events {
        while let Some(repair) = repairs.next_if(|it| it.view.at_unix_ms < event.at_unix_ms) {
            console.line(repair.line());
        }
        console.line(line(event));
    }
    repairs.for_each(|repair| console.line(repair.line()));
    Ok(())
}

fn line(event: &EventView) -> String {
    let source = match (event.engine, &event.cluster) {
        (Some(EngineView::Mariadb), Some(name)) => format!("MariaDB {name}, epoch {}", event.epoch),
        (Some(engine), Some(name)) => engine.title(name),
        _ if event.epoch == 0 => "supervisors".to_owned(),
        _ => format!("epoch {}", event.epoch),
    };
    let EventView {
        index, kind, what, by, ..
    } = event;
    format!(
        "{}  #{index:<6} {kind:<18} {source}: {what} [{by}]",
        time::moment(event.at_unix_ms)
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn takeover(at_unix_ms: u64, steps: usize) -> Repair {
        let view = RepairView {
            at_unix_ms,
            problem: "a is dead".to_owned(),
            steps: vec![String::new(); steps],
            failed: None,
        };
        let cluster = "cache".to_owned();
        Repair {
            engine: "Redis",
            cluster,
            view,
        }
    }

    #[test]
    fn a_repair_is_printed_once_unless_it_has_new_details() {
        let mut seen = SeenRepairs::default();
        let mut new = |repairs: &[Repair]| seen.add(repairs.to_vec()).len();
        assert_eq!(
            new(&[takeover(9000, 1), takeover(9100, 1)]),
            1,
            "two supervisors reported it"
        );
        assert_eq!(new(&[takeover(9000, 1)]), 0);
        assert_eq!(new(&[takeover(9000, 2)]), 1, "now with its offset gap");
        assert_eq!(new(&[takeover(3000, 2), takeover(9000, 2)]), 1, "committed late");
    }
}
