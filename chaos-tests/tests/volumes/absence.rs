//! A server is down for less than its grace period.

use quorate_api::clock::Clock;
use rustix::process::Signal;

use super::*;

/// Scenario: A SeaweedFS volume server hangs: the masters assign no writes to it until it resumes.
#[test]
fn a_silent_server_is_fenced() -> Result<()> {
    let (mut store, volume, [a, b, _]) = with_a_volume()?;
    store.supervise(&json!({}))?;
    store.servers[a].signal(Signal::STOP)?;
    until("the fence", || Ok(!store.is_writable(volume)?))?;
    ensure!(
        store.holders(volume)?.contains(&a),
        "the masters have noticed it by themselves"
    );
    store.await_finding("servers.hang")?;
    store.servers[a].signal(Signal::CONT)?;
    store.settles(volume, &[a, b])?;
    no_steps(&store).map(drop)
}

/// SeaweedFS 4.18 never lifts a fence by itself, so the volume would take no writes until the masters' next election.
///
/// Scenario: The supervisor that has fenced a SeaweedFS volume server dies, and the server resumes: its successor lifts
/// the fence.
#[test]
fn a_fence_does_not_outlive_its_reason() -> Result<()> {
    let (mut store, volume, [a, b, _]) = with_a_volume()?;
    store.supervise(&json!({}))?;
    let (leader, _) = store.group()?.status()?;
    store.servers[a].signal(Signal::STOP)?;
    until("the fence", || Ok(!store.is_writable(volume)?))?;
    store.group()?.signal(leader, Signal::KILL)?;
    store.servers[a].signal(Signal::CONT)?;
    store.settles(volume, &[a, b])
}

/// Scenario: A SeaweedFS volume server is back within its grace period: nothing is copied, and `explain` has shown why.
#[test]
fn a_server_that_is_back_in_time_costs_no_copy() -> Result<()> {
    let (mut store, volume, [a, b, _]) = with_a_volume()?;
    store.supervise(&json!({"grace_s": 3600}))?;
    store.kill(a)?;
    store.await_finding("volumes.copies")?;
    until("the reason and the forecast", || {
        let output = store.group()?.output_of("explain")?;
        ensure!(output.contains("waits for the end of the grace period"), "{output}");
        let forecast = format!("if {} died now: 1 of its", store.servers[b].address);
        ensure!(output.contains(&forecast), "{output}");
        Ok(true)
    })?;
    stays("no copy", WATCHED, || no_steps(&store))?;
    store.start(a)?;
    store.settles(volume, &[a, b])?;
    no_steps(&store).map(drop)
}

/// The masters forget a server at once, so only the supervisors' record shows that it is missing.
///
/// Scenario: A SeaweedFS volume server without volumes dies, and then all supervisors start again: it is still missed.
#[test]
fn a_server_that_is_gone_is_missed_after_a_restart_of_the_supervisors() -> Result<()> {
    let (mut store, _, [_, _, spare]) = with_a_volume()?;
    store.supervise(&json!({"grace_s": 3600}))?;
    store.kill(spare)?;
    store.await_finding("servers.gone")?;
    store.restart_supervisors()?;
    store.await_finding("servers.gone")
}

/// Restarts these servers in turn, for longer than the grace period.
fn restarts(choose: impl Fn([usize; 3]) -> Vec<usize>) -> Result<()> {
    const GRACE_S: u64 = 20;
    let (mut store, volume, servers) = with_a_volume()?;
    store.supervise(&json!({"grace_s": GRACE_S}))?;
    let begun = Clock.now();
    while Clock.now().since(begun).as_secs() <= GRACE_S {
        for nth in choose(servers) {
            store.kill(nth)?;
            store.await_finding("servers.gone")?;
            store.start(nth)?;
            until("all copies", || {
                let status = store.status()?;
                Ok(status.servers == 3 && status.volumes.is_some_and(|[all, complete]| all == complete))
            })?;
        }
    }
    store.settles(volume, &servers[..2])?;
    no_steps(&store).map(drop)
}

/// Scenario: A SeaweedFS volume server repeatedly dies and comes back: its grace period restarts each time.
#[test]
fn a_flapping_server_costs_no_copy() -> Result<()> {
    restarts(|[a, ..]| vec![a])
}

/// Scenario: All SeaweedFS volume servers are restarted one after the other: nothing is copied.
#[test]
fn a_rolling_restart_costs_no_copy() -> Result<()> {
    restarts(Vec::from)
}
