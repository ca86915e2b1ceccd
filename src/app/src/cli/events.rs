//! `events`: what was decided, by whom and why; and what happened to Redis and SeaweedFS.
//!
//! Decisions about databases are agreed on and kept. Of the other engines each supervisor remembers the last fifty that it mended, since its
//! start.

use std::time::Duration;

use quorate_api::rest::{EventPage, EventView, RepairView, StatusView};

use super::connect::{client, problem};
use super::global::Global;
use super::time;
use crate::output::{Console, Exit};

/// Each supervisor sees a takeover at a look of its own.
const SAME_WITHIN_MS: u64 = 1000;
/// How often `--follow` asks for more.
const FOLLOW_EVERY: Duration = Duration::from_millis(500);

#[derive(Debug, Clone, Copy, clap::Args)]
pub(super) struct EventsOptions {
    /// Keep printing new ones until Ctrl-C
    #[arg(long, short)]
    follow: bool,
    /// Only those after this log index
    #[arg(long, value_name = "INDEX")]
    after: Option<u64>,
    /// How many at most
    #[arg(long, value_name = "N", default_value_t = 100, value_parser = clap::value_parser!(u16).range(1..=1000))]
    limit: u16,
}

pub(super) async fn run(console: Console, global: &Global, options: EventsOptions) -> anyhow::Result<Exit> {
    let client = client(global)?;
    let (mut after, mut told) = (options.after, None);
    loop {
        let page = client.events(after, Some(options.limit)).await.map_err(problem)?;
        let mut lines = Vec::new();
        if !console.json {
            // An index is one of the log, where these are not: the first event's time stands for it.
            let first = page.events.first().map_or(u64::MAX, |first| first.at_unix_ms);
            let from = told.or_else(|| options.after.map(|_| first)).unwrap_or(0);
            // Whoever leads now mends; what was mended before, its predecessors remember.
            let all = if told.is_none() {
                client.status_of_each().await.map_err(problem)?
            } else {
                vec![client.status().await.map_err(problem)?]
            };
            let mut all: Vec<Repair<'_>> = all.iter().flat_map(others).collect();
            told = all
                .iter()
                .map(|(.., repair)| repair.at_unix_ms)
                .max()
                .max(told)
                .or(Some(0));
            all.sort_by_key(|(_, name, repair)| (*name, &repair.problem, repair.at_unix_ms));
            all.dedup_by(|(_, name, later), (_, same, first)| {
                (name, &later.problem) == (same, &first.problem) && later.at_unix_ms - first.at_unix_ms < SAME_WITHIN_MS
            });
            let new = all.into_iter().filter(|(.., repair)| repair.at_unix_ms > from);
            lines = new
                .map(|(engine, name, repair)| (repair.at_unix_ms, other(engine, name, repair)))
                .collect();
            lines.sort();
        }
        print(console, &page, lines, options.follow)?;
        after = Some(page.next);
        if !options.follow {
            return Ok(Exit::Ok);
        }
        tokio::time::sleep(FOLLOW_EVERY).await;
    }
}

/// An engine, the name of one of its clusters, and what happened there.
type Repair<'a> = (&'static str, &'a String, &'a RepairView);

/// What happened to the other engines.
fn others(status: &StatusView) -> impl Iterator<Item = Repair<'_>> {
    let redis = status.redis.iter().map(|it| ("Redis", &it.name, &it.repairs));
    let stores = status.seaweedfs.iter().map(|it| ("SeaweedFS", &it.name, &it.repairs));
    redis
        .chain(stores)
        .flat_map(|(engine, name, repairs)| repairs.iter().map(move |repair| (engine, name, repair)))
}

fn other(engine: &str, name: &str, repair: &RepairView) -> String {
    let outcome = repair
        .failed
        .as_deref()
        .map_or_else(|| repair.steps.join("; "), |why| format!("failed: {why}"));
    format!(
        "{}  {engine} {name}: {}: {outcome}",
        time::moment(repair.at_unix_ms),
        repair.problem
    )
}

fn print(console: Console, page: &EventPage, others: Vec<(u64, String)>, follow: bool) -> anyhow::Result<()> {
    if console.json && !follow {
        return console.document(page);
    }
    if page.gap && !console.json {
        console.remark("(older events are no longer kept)");
    }
    if console.json {
        return page.events.iter().try_for_each(|event| console.record(event));
    }
    let events = page.events.iter().map(|event| (event.at_unix_ms, line(event)));
    let mut lines: Vec<(u64, String)> = events.chain(others).collect();
    lines.sort_by_key(|(at, _)| *at);
    lines.iter().for_each(|(_, line)| console.line(line));
    Ok(())
}

fn line(event: &EventView) -> String {
    format!(
        "{}  #{:<6} epoch {:<4} {:<14} {} [{}]",
        time::moment(event.at_unix_ms),
        event.index,
        event.epoch,
        event.kind,
        event.what,
        event.by
    )
}
