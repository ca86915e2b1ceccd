//! The task that reads the status all the time, to record availability, to send notifications, and to tell routers of
//! hosts in maintenance mode.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_api::clock::Clock;
use quorate_api::rest::{PhaseView, Service, StatusView};
use quorate_model::Cause;
use quorate_model::Moment;

use super::api::Api;
use super::assemble;
use super::error::ApiError;
use super::views::millis;
use crate::availability::{Complaint, Month, Recorder, Sample, readings, report};
use crate::metric;
use crate::notify::{Input, Notifier, Outbox};
use crate::site::{host_cause, tritons_in_maintenance};

const INTERVAL: Duration = Duration::from_millis(500);
/// A large tier is read less often, so that this takes at most about a twentieth of the time.
const REST_FACTOR: u32 = 20;
const INTERVAL_MAX: Duration = Duration::from_secs(2);
const EXPORT_EVERY: Duration = Duration::from_secs(5);

/// Runs until the future is dropped.
pub(super) async fn run(api: &Api) {
    let outbox = Outbox::start(&api.channels, &api.stop);
    let (mut recorder, mut notifier) = (Recorder::default(), Notifier::default());
    let (started, mut export_at) = (Clock.now(), Moment::ZERO);
    loop {
        let begun = Clock.now();
        if let Ok(status) = read(api).await {
            let spared = tritons_in_maintenance(&status);
            (api.engines.in_maintenance).send_if_modified(|told| std::mem::replace(told, spared) != *told);
            let (now, unix_ms) = (Clock.now(), api.agreed_time());
            let unplanned = unplanned(api);
            let sample = sample(api, &status, &unplanned, unix_ms, now.since(started));
            let mut stored = api.engines.records.lock();
            recorder.record(&mut stored.timeline, &sample);
            if !api.channels.is_empty() {
                let input = Input {
                    site: &api.tier_id,
                    status: &status,
                    unplanned: &unplanned,
                    now,
                    unix_ms,
                };
                let message = notifier.observe(&input, &mut stored.announced);
                message.iter().for_each(|message| outbox.push(message));
            }
            if let Some(month) = Month::at(unix_ms).filter(|_| now >= export_at) {
                export_at = now.after(EXPORT_EVERY);
                metric::availability(&report(&stored.timeline, &month, unix_ms));
            }
        }
        tokio::time::sleep((Clock.now().since(begun) * REST_FACTOR).clamp(INTERVAL, INTERVAL_MAX)).await;
    }
}

async fn read(api: &Api) -> Result<StatusView, ApiError> {
    let mut status = assemble::status(api, None).await?;
    assemble::add_site(api, &mut status).await?;
    Ok(status)
}

fn sample(api: &Api, status: &StatusView, unplanned: &BTreeSet<String>, unix_ms: u64, running: Duration) -> Sample {
    let (mut complaints, mut delays) = (BTreeMap::new(), Vec::new());
    for service in [Service::Sql, Service::Redis, Service::S3] {
        let reports = service
            .engine()
            .map(|it| api.engines.clients.during_fault(it, Clock.now()));
        let reports = reports.unwrap_or_default();
        delays.extend(reports.iter().filter_map(|it| Some((service, it.delay(Clock.now())?))));
        // A measured delay is more exact than the estimate for a long wait.
        let reports = reports
            .iter()
            .filter(|it| it.report.has_failures || (it.report.has_long_waits && it.report.delay.is_none()));
        let kinds = reports.map(|it| {
            if it.report.has_long_waits && it.report.delay.is_none() {
                Complaint::LongWaits
            } else {
                Complaint::Failures
            }
        });
        complaints.extend(kinds.max().map(|kind| (service, kind)));
    }
    let failed_over = (status.clusters.iter()).filter(|it| it.phase == PhaseView::Open && unplanned.contains(&it.name));
    Sample {
        now: unix_ms,
        running_ms: millis(running),
        booted_ms: millis(Clock.now().since(Moment::ZERO)),
        has_quorum: status.has_quorum(),
        is_leader: status.from_leader,
        readings: readings(status, Clock.unix().0),
        complaints,
        delays,
        failover_ms_ago: failed_over.map(|it| it.phase_ms).min(),
        host_cause: status.site.as_ref().and_then(|site| host_cause(&site.hosts)),
    }
}

/// The MariaDB clusters whose current epoch did not begin with a switchover.
fn unplanned(api: &Api) -> BTreeSet<String> {
    let clusters = api.clusters.load();
    let unplanned = clusters.iter().filter(|(id, _)| {
        let state = api.state(id);
        (state.history.back()).is_some_and(|epoch| !matches!(epoch.cause, Cause::Switchover { .. }))
    });
    unplanned.map(|(_, listed)| listed.name.clone()).collect()
}
