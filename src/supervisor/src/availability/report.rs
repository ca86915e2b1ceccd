//! Sums up one month of the timeline.

use std::ops::Range;

use jiff::civil::Date;
use jiff::tz::TimeZone;
use jiff::{Timestamp, ToSpan as _};
use quorate_api::records::{Span, Verdict};
use quorate_api::rest::{AvailabilityView, OutageView, Service, ServiceAvailability};

use super::timeline::{Timeline, cause};

const TARGET_PERCENT: f64 = 99.99;
/// The target allows one millisecond of downtime in this many.
const BUDGET_DIVISOR: u64 = 10_000;
/// A shorter interruption only delays requests by less than a second.
const OUTAGE_MIN_MS: u64 = 1000;
/// The newest seconds are still being judged, and are left out rather than called unknown.
const UNJUDGED_TAIL_MS: u64 = 5000;

/// A month in UTC.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Month {
    name: String,
    time: Range<u64>,
}

impl Month {
    /// Parses `YYYY-MM`.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        Self::starting(format!("{text}-01").parse().ok()?).filter(|month| month.name == text)
    }

    /// The month that contains this time.
    pub(crate) fn at(unix_ms: u64) -> Option<Self> {
        let time = Timestamp::from_millisecond(i64::try_from(unix_ms).ok()?).ok()?;
        Self::starting(time.to_zoned_datetime(TimeZone::UTC).date().first_of_month())
    }

    fn starting(first: Date) -> Option<Self> {
        let millis =
            |date: Date| u64::try_from(date.to_zoned_datetime(TimeZone::UTC).ok()?.timestamp().as_millisecond()).ok();
        Some(Self {
            name: first.strftime("%Y-%m").to_string(),
            time: millis(first)?..millis(first.checked_add(1.month()).ok()?)?,
        })
    }
}

pub(crate) fn report(timeline: &Timeline, month: &Month, now: u64) -> AvailabilityView {
    let services = Service::FOR_CLIENTS.into_iter();
    AvailabilityView {
        month: month.name.clone(),
        target_percent: TARGET_PERCENT,
        services: services.filter_map(|it| of_service(timeline, it, month, now)).collect(),
    }
}

fn of_service(timeline: &Timeline, service: Service, month: &Month, now: u64) -> Option<ServiceAvailability> {
    let first = timeline.spans(service, 0..u64::MAX).next()?.from;
    let (from, mut to) = (first.max(month.time.start), now.min(month.time.end));
    let clipped = timeline.spans(service, from..to).map(|span| Span {
        from: span.from.max(from),
        to: span.to.min(to),
        verdict: span.verdict.clone(),
    });
    let spans = Vec::from_iter(clipped.filter(|span| span.from < span.to));
    if let Some(last) = spans.last().filter(|last| now - last.to <= UNJUDGED_TAIL_MS) {
        to = last.to;
    }
    let period = to.checked_sub(from).filter(|ms| *ms > 0)?;
    let is_down = |span: &Span| span.verdict != Verdict::Up;
    let runs = spans.chunk_by(|one, next| one.to == next.from && is_down(one) && is_down(next));
    let outages = runs.filter(|run| run.iter().all(is_down)).filter_map(outage);
    let outages = Vec::from_iter(outages.filter(|it| it.length_ms > OUTAGE_MIN_MS));
    let judged: u64 = spans.iter().map(|span| span.to - span.from).sum();
    let down_ms: u64 = outages.iter().map(|it| it.length_ms).sum();
    let budget = (month.time.end - month.time.start) / BUDGET_DIVISOR;
    Some(ServiceAvailability {
        service,
        from_unix_ms: from,
        percent: 100.0 * (judged - down_ms) as f64 / period as f64,
        up_ms: judged - down_ms,
        down_ms,
        unknown_ms: period - judged,
        budget_left_ms: budget.cast_signed() - down_ms.cast_signed(),
        outages,
    })
}

fn outage(spans: &[Span]) -> Option<OutageView> {
    let start_unix_ms = spans.first()?.from;
    let length_ms = spans.last()?.to - start_unix_ms;
    let off_ms: u64 = (spans.iter().filter(|it| it.verdict == Verdict::Off))
        .map(|it| it.to - it.from)
        .sum();
    let causes = spans
        .iter()
        .filter_map(|it| Some((cause(&it.verdict)?, it.to - it.from)));
    let best = causes.max_by_key(|(cause, ms)| (cause.names_host, *ms));
    let cause = match best.filter(|_| off_ms <= OUTAGE_MIN_MS) {
        Some((cause, _)) => cause.text.clone(),
        None => "nothing was running".to_owned(),
    };
    Some(OutageView {
        start_unix_ms,
        length_ms,
        cause,
    })
}
