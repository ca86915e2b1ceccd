//! Checks the operator's tools against what the clients get: the forecast, a host's maintenance, and the report on
//! availability.

use std::ops::Range;
use std::thread::sleep;
use std::time::Duration;

use anyhow::{Result, ensure};
use quorate_api::clock::Clock;
use quorate_api::rest::{AvailabilityView, HostView, Outcome, Service};
use quorate_model::Moment;

use super::draw::{DATA_HOSTS, Draw};
use super::judge::{outages, report_errors};
use super::load::{Load, Writer};
use super::site::Site;
use crate::keys::Engine;

pub(super) const SERVICES: [(Service, Engine); 3] = [
    (Service::Sql, Engine::Mariadb),
    (Service::Redis, Engine::Redis),
    (Service::S3, Engine::S3),
];
/// The time in which the status shows that a service has stopped.
const STOP_SHOWS: Duration = Duration::from_secs(20);
/// A service that continues has recovered after this time, with SeaweedFS's election and Redis's own.
const RECOVERS_WITHIN: Duration = Duration::from_secs(45);
const POWER_CUT_LASTS: Duration = Duration::from_secs(15);
/// The supervisors exchange their records within this time.
const RECORDS_SETTLE: Duration = Duration::from_secs(5);

fn writers(load: &Load, engine: Engine) -> impl Iterator<Item = &Writer> {
    load.writers.iter().filter(move |it| it.engine == engine)
}

/// The engines that would continue without the host, by `explain --without`, and its whole answer.
pub(super) fn forecast(site: &Site, host: &str) -> Result<(Vec<Engine>, HostView)> {
    let view: HostView = site.operator.json(&["explain", "--without", host])?;
    let continues =
        |service| (view.forecast.iter()).any(|it| it.service == service && it.outcome == Outcome::Continues);
    let engines = SERVICES.into_iter().filter(|(service, _)| continues(*service));
    Ok((engines.map(|(_, engine)| engine).collect(), view))
}

/// Freezes one service of a host, cuts off another host, and compares what continues with the forecast.
pub(super) fn second_loss(site: &mut Site, draw: &Draw, load: &Load) -> Result<Vec<String>> {
    let (first, second) = (draw.host, draw.other);
    let service = ["supervisor", "mariadb", "volume"][usize::try_from(draw.variant)?];
    site.run(&format!("freeze_service {first} {service}"))?;
    sleep(STOP_SHOWS);
    let (predicted, view) = forecast(site, second)?;
    site.run(&format!("unplug {second}"))?;
    sleep(RECOVERS_WITHIN);
    let since = Clock.now();
    sleep(Duration::from_secs(8));
    let engines = SERVICES.into_iter().map(|(_, engine)| engine);
    let served = Vec::from_iter(engines.filter(|it| writers(load, *it).all(|writer| writer.is_served_since(since))));
    ensure!(
        served == predicted,
        "without {first}'s {service} and {second}, {served:?} continued, but the forecast was {:?}",
        view.forecast
    );
    site.run(&format!("plug_in {second}"))?;
    site.run(&format!("thaw {first}"))?;
    Ok(vec![first.to_owned(), second.to_owned()])
}

pub(super) fn power_cut(site: &mut Site, load: &Load, heal: Duration) -> Result<Vec<String>> {
    (DATA_HOSTS.iter()).try_for_each(|host| site.run(&format!("power_off {host}")))?;
    sleep(POWER_CUT_LASTS);
    (DATA_HOSTS.iter()).try_for_each(|host| site.run(&format!("boot {host}")))?;
    load.await_writes(heal)?;
    Ok(Vec::new())
}

/// Follows "Patch every machine" in the manual.
pub(super) fn patch_all(site: &mut Site, load: &Load) -> Result<Vec<String>> {
    let begun = Clock.now();
    for host in DATA_HOSTS {
        let maintenance = |site: &Site, verb| {
            let output = site
                .operator
                .command()
                .args(["maintenance", verb, "--host", host])
                .output()?;
            let text = String::from_utf8_lossy(&output.stderr).into_owned();
            ensure!(output.status.success(), "maintenance {verb} --host {host}: {text}");
            Ok(())
        };
        maintenance(site, "start")?;
        site.run(&format!("shut_down {host}"))?;
        site.run(&format!("boot {host}"))?;
        maintenance(site, "end")?;
    }
    for writer in &load.writers {
        let attempts = writer.attempts();
        let mut errors = attempts
            .iter()
            .filter(|it| it.begun > begun)
            .filter_map(|it| it.error.as_ref());
        let (name, first) = (writer.name, errors.next());
        ensure!(
            first.is_none(),
            "a request of {name} failed during maintenance: {first:?}"
        );
    }
    Ok(DATA_HOSTS.map(str::to_owned).into())
}

/// Where `quorate availability` differs from what the writers have seen since `begun`.
pub(super) fn check_report(site: &Site, load: &Load, begun: Moment) -> Result<Vec<String>> {
    sleep(RECORDS_SETTLE);
    let report: AvailabilityView = site.operator.json(&["availability"])?;
    let (now, unix_ms) = (Clock.now(), Clock.unix().0);
    let moment = |at: u64| now.before(Duration::from_millis(unix_ms.saturating_sub(at)));
    let mut errors = Vec::new();
    for (service, engine) in SERVICES {
        let listed = report
            .services
            .iter()
            .filter(|it| it.service == service)
            .flat_map(|it| &it.outages);
        let listed = listed.map(|it| moment(it.start_unix_ms)..moment(it.start_unix_ms + it.length_ms));
        let seen = writers(load, engine).flat_map(|writer| outages(&writer.attempts()));
        let since_begun = |it: Range<Moment>| (it.end > begun).then(|| it.start.max(begun)..it.end);
        let (seen, listed) = (
            Vec::from_iter(seen.filter_map(since_begun)),
            Vec::from_iter(listed.filter_map(since_begun)),
        );
        errors.extend(report_errors(&seen, &listed).into_iter().map(|(at, seen, listed)| {
            let at = at.since(begun);
            format!("at {at:.1?}, {service} had an outage of {seen:.1?}, and the report has {listed:.1?}")
        }));
    }
    Ok(errors)
}
