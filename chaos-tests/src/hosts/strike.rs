//! Injects each fault, and repairs it as an operator would.

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, sleep};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use quorate_api::rest::{EngineView, EventPage, EventView, MemberRole, StatusView};

use super::draw::{DATA_HOSTS, Draw, Fault};
use super::drill;
use super::load::Load;
use super::site::{FAULTY_DISK, Site};
use crate::wrong_clock;

/// How long a fault lasts. The planners have this long to move work off it.
const FAULT_LASTS: Duration = Duration::from_secs(30);
/// The time after a crash in which the status shows it.
const CRASH_SHOWS: Duration = Duration::from_secs(8);
/// The time that the servers of a host get to stop and start.
const RESTART_LASTS: Duration = Duration::from_secs(20);
const FLUSH_DELAY: Duration = Duration::from_secs(5);
const CLOCK_ERROR_MS: i64 = 5000;
const SNAPSHOT_AGE: Duration = Duration::from_secs(8);
const OVERLOAD_LASTS: Duration = Duration::from_mins(10);
/// Busy threads for each core.
const OVERLOAD_FACTOR: usize = 4;

pub(super) const fn needs_faulty_disk(fault: Fault) -> bool {
    matches!(fault, Fault::HungDisk | Fault::SlowDisk | Fault::ReadOnlyDisk)
}

/// Whether the fault is still there when [`inject`] returns, so that the status must show it even if no client suffers.
pub(super) const fn must_be_reported(fault: Fault) -> bool {
    needs_faulty_disk(fault)
        || matches!(
            fault,
            Fault::PacketLoss | Fault::BrokenLink | Fault::RouterLink | Fault::Freeze
        )
}

/// Does what must precede the first boot.
pub(super) fn prepare(site: &mut Site, draw: &Draw) -> Result<()> {
    let host = draw.host;
    if needs_faulty_disk(draw.fault) {
        site.run(&format!("mount_disk {host} {FAULTY_DISK}"))?;
    }
    if draw.fault == Fault::WrongClock {
        let offset = if draw.variant == 0 {
            -CLOCK_ERROR_MS
        } else {
            CLOCK_ERROR_MS
        };
        let words = wrong_clock::wrapper(site.directory(), offset)?;
        let assignments = Vec::from_iter(words.iter().skip(1).map(|it| it.display().to_string())).join(" ");
        let assignments = assignments.replace(&site.directory().display().to_string(), "/run/work");
        site.run(&format!("set_environment {host} {assignments}"))?;
    }
    if draw.fault == Fault::StalledLog {
        DATA_HOSTS
            .iter()
            .try_for_each(|host| site.run(&format!("start_journal {host}")))?;
    }
    Ok(())
}

/// Injects the fault and lets it last. Returns the hosts that are to blame for an outage.
pub(super) fn inject(site: &mut Site, draw: &Draw, load: &Load, heal: Duration) -> Result<Vec<String>> {
    let Draw {
        host, other, variant, ..
    } = *draw;
    let (mut blamed, mut lasts) = (vec![host.to_owned()], FAULT_LASTS);
    match draw.fault {
        Fault::HungDisk => site.disk()?.hang(),
        Fault::SlowDisk => site.disk()?.delay_flushes(FLUSH_DELAY),
        Fault::ReadOnlyDisk => site.disk()?.fail_writes(),
        Fault::PacketLoss => site.run(&format!("lose_packets {host} {}", 10 + 10 * variant))?,
        Fault::BrokenLink => {
            site.run(&format!("block {host} {other}"))?;
            if variant > 0 {
                site.run(&format!("block {other} {host}"))?;
            }
            blamed.push(other.to_owned());
        }
        Fault::FlappingLink => return flap(site, host, Duration::from_secs(2 + variant)).map(|()| blamed),
        Fault::RouterLink => site.run(&format!("block_router {host}"))?,
        Fault::WrongClock => {
            site.run(&format!("crash_redis {other}"))?;
            (blamed, lasts) = (vec![other.to_owned()], CRASH_SHOWS);
        }
        Fault::StalledLog => (blamed, lasts) = (stall_log(site)?, CRASH_SHOWS),
        Fault::OldSnapshot => return rewind(site, host).map(|()| blamed),
        Fault::NewSupervisor => return replace_supervisor(site, host, load, heal),
        Fault::Crash => {
            let engines = ["mariadb", "redis", "seaweedfs"];
            engines
                .iter()
                .try_for_each(|it| site.run(&format!("crash_{it} {host}")))?;
            lasts = CRASH_SHOWS;
        }
        Fault::Freeze => site.run(&format!("freeze {host}"))?,
        Fault::SecondLoss => return drill::second_loss(site, draw, load),
        Fault::PowerCut => return drill::power_cut(site, load, heal),
        Fault::Patching => return drill::patch_all(site, load),
        Fault::Overload => return overload(site).map(|()| Vec::new()),
    }
    sleep(lasts);
    Ok(blamed)
}

/// Ends the fault. A wrong clock and a stalled log remain, because the site must be able to live with them.
pub(super) fn repair(site: &mut Site, draw: &Draw) -> Result<()> {
    let host = draw.host;
    match draw.fault {
        Fault::HungDisk | Fault::SlowDisk => site.disk().map(quorate_testkit::FaultyDisk::heal),
        Fault::ReadOnlyDisk => {
            site.disk()?.heal();
            let steps = ["power_off", "copy_disk", "boot_from_copy"];
            steps.iter().try_for_each(|step| site.run(&format!("{step} {host}")))
        }
        Fault::PacketLoss | Fault::BrokenLink | Fault::RouterLink => site.run("repair_network"),
        Fault::Freeze => site.run(&format!("thaw {host}")),
        Fault::FlappingLink
        | Fault::WrongClock
        | Fault::StalledLog
        | Fault::OldSnapshot
        | Fault::NewSupervisor
        | Fault::Crash
        | Fault::SecondLoss
        | Fault::PowerCut
        | Fault::Patching
        | Fault::Overload => Ok(()),
    }
}

fn flap(site: &mut Site, host: &str, period: Duration) -> Result<()> {
    for _ in 0..FAULT_LASTS.as_secs() / period.as_secs() / 2 {
        for step in ["unplug", "plug_in"] {
            site.run(&format!("{step} {host}"))?;
            sleep(period);
        }
    }
    Ok(())
}

fn stall_log(site: &mut Site) -> Result<Vec<String>> {
    let status: StatusView = site.operator.json(&["status"])?;
    let supervisors = status.overview.iter().flat_map(|it| &it.supervisors);
    let leader = supervisors.into_iter().find(|it| it.role == MemberRole::Leader);
    let leader = leader.and_then(|it| it.host.clone()).context("no leader")?;
    let cluster = status.clusters.first().context("no MariaDB cluster")?;
    let primary = cluster.nodes.iter().find(|it| Some(&it.id) == cluster.primary.as_ref());
    let primary = primary.and_then(|it| it.host.clone()).context("no primary")?;
    site.run(&format!("stall_journal {leader}"))?;
    site.run(&format!("crash_mariadb {primary}"))?;
    Ok(vec![primary, leader])
}

fn rewind(site: &mut Site, host: &str) -> Result<()> {
    let mut run = |steps: &[&str]| steps.iter().try_for_each(|step| site.run(&format!("{step} {host}")));
    run(&["freeze", "copy_disk", "thaw"])?;
    sleep(SNAPSHOT_AGE);
    run(&["power_off", "boot_from_copy"])?;
    sleep(CRASH_SHOWS);
    Ok(())
}

/// Replaces a supervisor by hand, as the manual describes. Every host is restarted, so any may be blamed.
fn replace_supervisor(site: &mut Site, old: &str, load: &Load, heal: Duration) -> Result<Vec<String>> {
    site.run(&format!("move_supervisor {old}"))?;
    for host in DATA_HOSTS.iter().filter(|host| **host != old) {
        site.run(&format!("restart_supervisor {host}"))?;
        sleep(CRASH_SHOWS);
    }
    for host in DATA_HOSTS {
        site.run(&format!("restart_agents {host}"))?;
        // The status stays degraded until all agents know the new supervisor.
        sleep(RESTART_LASTS);
        load.await_writes(heal)?;
    }
    site.run("restart_agents app1")?;
    Ok(DATA_HOSTS.map(str::to_owned).into())
}

fn overload(site: &Site) -> Result<()> {
    let events = |after: u64| {
        site.operator
            .json::<EventPage>(&["events", "--after", &after.to_string()])
    };
    let (before, stop) = (events(0)?.next, AtomicBool::new(false));
    let threads = thread::available_parallelism()?.get() * OVERLOAD_FACTOR;
    thread::scope(|scope| {
        for _ in 0..threads {
            scope.spawn(|| while !std::hint::black_box(stop.load(Ordering::Relaxed)) {});
        }
        sleep(OVERLOAD_LASTS);
        stop.store(true, Ordering::Relaxed);
    });
    // Spare volumes are added as routine. A fence is an incident, not a repair.
    let is_routine = |it: &EventView| it.engine == Some(EngineView::Seaweedfs) && it.kind == "repair";
    let events = events(before)?.events.into_iter();
    let actions = Vec::from_iter(events.filter(|it| !is_routine(it)).map(|it| it.what));
    ensure!(actions.is_empty(), "the supervisors acted under overload: {actions:?}");
    Ok(())
}
