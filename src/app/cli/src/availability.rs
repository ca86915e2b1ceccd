//! `availability`: prints each service's availability and outages in one month.

use quorate_api::rest::{AvailabilityView, ServiceAvailability};
use quorate_output::api::problem;
use quorate_output::{Console, Exit, Page, Tone, time};

use super::connect::client;
use super::global::Global;

#[derive(Debug, Clone, clap::Args)]
pub(super) struct AvailabilityOptions {
    /// The month, in UTC; the last 13 are kept [default: the current one]
    #[arg(long, value_name = "YYYY-MM")]
    month: Option<String>,
}

pub(super) async fn run(console: Console, global: &Global, options: AvailabilityOptions) -> anyhow::Result<Exit> {
    let view = client(global)?.availability(options.month.as_deref()).await;
    let view = view.map_err(problem)?;
    if console.json {
        console.document(&view)?;
    } else if view.services.is_empty() {
        console.line(format_args!("nothing is recorded for {}", view.month));
    } else {
        console.line(page(console, &view));
    }
    Ok(Exit::Ok)
}

fn page(console: Console, view: &AvailabilityView) -> Page {
    let mut page = Page::new(console);
    page.line(format_args!("{} (UTC), target {} %", view.month, view.target_percent));
    let rows = view.services.iter().map(|it| row(it, view.target_percent));
    page.table(
        &["service", "available", "down", "unknown", "budget left", "since"],
        rows.collect(),
    );
    let outages = (view.services.iter()).flat_map(|it| it.outages.iter().map(move |outage| (it.service, outage)));
    let mut outages = Vec::from_iter(outages);
    outages.sort_by_key(|(_, outage)| outage.start_unix_ms);
    if outages.is_empty() {
        page.line("no outage");
        return page;
    }
    let rows = outages.into_iter().map(|(service, it)| {
        let cells = [
            time::moment(it.start_unix_ms),
            service.to_string(),
            time::span(it.length_ms),
            it.cause.clone(),
        ];
        cells.map(|cell| (cell, Tone::Plain)).into()
    });
    page.table(&["outage", "service", "length", "cause"], rows.collect());
    page
}

fn row(it: &ServiceAvailability, target_percent: f64) -> Vec<(String, Tone)> {
    let left = time::span(it.budget_left_ms.unsigned_abs());
    // Rounding must not meet the target.
    let percent = format!("{:.4} %", (it.percent * 10_000.0).floor() / 10_000.0);
    vec![
        (it.service.to_string(), Tone::Strong),
        (
            percent,
            if it.percent >= target_percent {
                Tone::Good
            } else {
                Tone::Warning
            },
        ),
        (time::span(it.down_ms), Tone::Plain),
        (time::span(it.unknown_ms), Tone::Plain),
        if it.budget_left_ms < 0 {
            (format!("{left} over"), Tone::Bad)
        } else {
            (left, Tone::Plain)
        },
        (time::moment(it.from_unix_ms), Tone::Plain),
    ]
}
