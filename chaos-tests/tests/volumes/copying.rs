//! Something happens while a copy is made.

use std::process::Stdio;

use anyhow::Context as _;
use quorate_chaos::signals::send_signal;
use quorate_model::seaweedfs::Step;
use quorate_seaweedfs::Error;
use rustix::process::{Pid, Signal};

use super::*;

/// Objects of 1 MiB each: with `rate_mib: 1` a copy takes so many seconds.
pub(super) fn large(store: &Store, volume: u32, count: u64, at: &[usize]) -> Result<Vec<u64>> {
    let objects: Vec<u64> = (10..10 + count).collect();
    store.put(volume, &objects, 1 << 20, at)?;
    Ok(objects)
}

/// Waits until a copy is in progress, and returns its target server.
pub(super) fn receiver(store: &Store, volume: u32) -> Result<usize> {
    // 4.18 marks an unfinished copy with a note, and 4.53 keeps it in a subdirectory.
    let staged = format!("copying/b_{volume}.dat.copying");
    let mut found = None;
    until("a copy in progress", || {
        found = store
            .servers
            .iter()
            .position(|it| it.runs() && (it.file(volume, "note").exists() || it.dir.join(&staged).exists()));
        Ok(found.is_some())
    })?;
    found.context("no copy")
}

/// Scenario: A server has got a SeaweedFS volume since a copy to it was planned: it is not overwritten.
#[test]
fn no_copy_goes_where_one_is() -> Result<()> {
    let (store, volume, [a, b]) = with_a_volume()?;
    store.put(volume, &[4], SMALL, &[b])?;
    let [from, to] = [a, b].map(|nth| store.servers[nth].address.clone());
    let (client, stale) = (
        store.client(),
        Step::Copy {
            volume,
            from,
            to,
            size: 0,
        },
    );
    let mut lock = store.run(client.lock("test"))?;
    let round = store.run(client.execute_all(vec![(stale, 0)], &store.topology()?, &mut lock));
    ensure!(
        matches!(round.ended[..], [(_, Err(Error::Present { .. }))]),
        "{round:?}"
    );
    ensure!(store.has(volume, &[4], &[b])?);
    Ok(())
}

/// Scenario: The source of a copy of a SeaweedFS volume dies half way: another copy is taken.
#[test]
fn the_source_dies_during_a_copy() -> Result<()> {
    let mut store = up(&Layout::of(&[1, 2, 3, 4, 5]))?;
    let (volume, [a, b, c, d, e]) = store.volume("020")?;
    let objects = large(&store, volume, 4, &[a, b, c])?;
    // The largest copy is the source.
    store.put(volume, &objects[..1], 1 << 20 | 1, &[b])?;
    until("its size", || {
        Ok(store.topology()?.copies(volume).any(|(_, _, copy)| copy.size > 5 << 20))
    })?;
    store.supervise(&json!({"grace_s": 0, "rate_mib": 1}))?;
    store.kill(a)?;
    receiver(&store, volume)?;
    store.kill(b)?;
    store.settles(volume, &[c, d, e])?;
    ensure!(store.has(volume, &objects, &[c, d, e])?);
    Ok(())
}

/// Scenario: The server that gets a copy of a SeaweedFS volume dies half way: another one gets it, and the half is never used.
#[test]
fn the_destination_dies_during_a_copy() -> Result<()> {
    let (mut store, volume, [a, b, c, d]) = with_a_volume()?;
    let objects = large(&store, volume, 4, &[a, b])?;
    store.supervise(&json!({"grace_s": 0, "rate_mib": 1}))?;
    store.kill(a)?;
    let first = receiver(&store, volume)?;
    store.kill(first)?;
    let other = if first == c { d } else { c };
    store.settles(volume, &[b, other])?;
    store.start(first)?;
    ensure!(!store.holders(volume)?.contains(&first) && store.has(volume, &objects, &[b, other])?);
    Ok(())
}

/// Regression: the whole round was silently dropped, leaving the lock held and other steps' marks set.
///
/// Scenario: The target server of a SeaweedFS volume copy hangs halfway: this is reported, and another server gets the
/// copy.
#[test]
fn a_copy_to_a_server_that_hangs_is_given_up() -> Result<()> {
    let (mut store, volume, [a, b, c, d]) = with_a_volume()?;
    let objects = large(&store, volume, 4, &[a, b])?;
    store.supervise(&json!({"grace_s": 0, "rate_mib": 1}))?;
    store.kill(a)?;
    let first = receiver(&store, volume)?;
    store.servers[first].signal(Signal::STOP)?;
    let event = format!("given up: {} hangs", store.servers[first].address);
    until(&event, || Ok(store.group()?.output_of("events")?.contains(&event)))?;
    let other = if first == c { d } else { c };
    until("another copy", || Ok(store.holders(volume)?.contains(&other)))?;
    ensure!(store.has(volume, &objects, &[other])?);
    Ok(())
}

/// The server continues the copy. A second one would write the same files.
///
/// Scenario: The leading supervisor dies while a SeaweedFS volume is copied: its successor lets that copy end, and makes it again.
#[test]
fn the_leading_supervisor_dies_during_a_copy() -> Result<()> {
    let (mut store, volume, [a, b, c]) = with_a_volume()?;
    let objects = large(&store, volume, 20, &[a, b])?;
    store.supervise(&json!({"grace_s": 0, "rate_mib": 1}))?;
    let (leader, _) = store.group()?.status()?;
    store.kill(a)?;
    receiver(&store, volume)?;
    // A second copy would write this very file again. 4.53 has no such file, and itself allows only one copy at a time.
    let note = (!version_is("4.53")?)
        .then(|| std::fs::File::open(store.servers[c].file(volume, "note")))
        .transpose()?;
    let modified = || note.as_ref().map(|note| note.metadata()?.modified()).transpose();
    let begun = modified()?;
    store.group()?.signal(leader, Signal::KILL)?;
    until("the copy", || Ok(store.holders(volume)?.contains(&c)))?;
    ensure!(modified()? == begun, "a second copy was begun beside the first");
    // Regression: its server deleted that copy's files because the caller was gone, but it still counted as a copy.
    store.settles(volume, &[b, c])?;
    ensure!(store.has(volume, &objects, &[c])?);
    Ok(())
}

/// Scenario: The leading supervisor has lost the other two: it copies no SeaweedFS volume until they are back.
#[test]
fn a_supervisor_without_a_quorum_does_nothing() -> Result<()> {
    let (mut store, volume, [a, b, c]) = with_a_volume()?;
    store.supervise(&json!({"grace_s": 0}))?;
    let (leader, _) = store.group()?.status()?;
    let others = [1, 2].map(|nth| (leader + nth) % 3);
    others
        .iter()
        .try_for_each(|nth| store.group()?.signal(*nth, Signal::STOP))?;
    store.kill(a)?;
    stays("one copy", WATCHED, || Ok(store.holders(volume)? == [b]))?;
    others
        .iter()
        .try_for_each(|nth| store.group()?.signal(*nth, Signal::CONT))?;
    store.settles(volume, &[b, c])
}

/// Scenario: SeaweedFS's leading master dies while a volume is copied, and the lock with it: the repair ends under the next one.
#[test]
fn the_leading_master_dies_during_a_copy() -> Result<()> {
    let mut store = up(&Layout {
        masters: 3,
        ..Layout::of(&[1, 2, 3])
    })?;
    let (volume, [a, b, c]) = store.volume("010")?;
    let objects = large(&store, volume, 6, &[a, b])?;
    store.supervise(&json!({"grace_s": 0, "rate_mib": 1}))?;
    let leader = store.get_json("/cluster/status")?["Leader"].clone();
    store.kill(a)?;
    receiver(&store, volume)?;
    store
        .masters
        .iter_mut()
        .find(|it| leader == it.grpc_name())
        .context("no leader")?
        .kill();
    store.settles(volume, &[b, c])?;
    ensure!(store.has(volume, &objects, &[c])?);
    // Servers register with the next leader one by one, which must not be mistaken for a surplus or a loss.
    ensure!(store.steps()?.iter().all(|step| !step.contains("files are kept")));
    Ok(())
}

/// Scenario: An operator holds the lock of `weed shell`: repairs wait and report it, and hung servers are still fenced.
#[test]
fn repairs_wait_for_the_lock_and_fences_do_not() -> Result<()> {
    let (mut store, volume, [a, b, c, d]) = with_a_volume()?;
    store.supervise(&json!({"grace_s": 0}))?;
    let mut lock = store.run(store.client().lock("operator"))?;
    store.servers[a].signal(Signal::STOP)?;
    until("the lock to be named", || {
        store.run(lock.renew())?;
        Ok(store
            .group()?
            .output_of("explain")?
            .contains("already locked by operator"))
    })?;
    ensure!(!store.is_writable(volume)? && no_steps(&store)?);
    store.kill(a)?;
    store.run(lock.release());
    until("a copy", || {
        Ok(store.holders(volume)?.iter().any(|nth| [c, d].contains(nth)))
    })?;
    ensure!(store.has(volume, &FIRST, &[b])?);
    Ok(())
}

/// Scenario: A repair of SeaweedFS stalls until another client holds its lock: when it resumes, it quarantines nothing.
#[test]
fn a_repair_that_has_lost_its_lock_stops() -> Result<()> {
    let (mut store, volume, [a, b, c]) = with_a_volume()?;
    store.kill(a)?;
    store.storage("repair")?;
    // Each copy lacks three of these, whichever goes.
    for (first, at) in [(10, b), (20, c)] {
        store.put(volume, &[first, first + 1, first + 2], 1 << 20, &[at])?;
    }
    store.start(a)?;
    let mut repair = store
        .command("storage repair --rate 1")
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()?;
    let (pid, client) = (Pid::from_child(&repair), store.client());
    let mut taken = None;
    let paused = until("the first object", || {
        Ok(store.has(volume, &[10], &[c])? || store.has(volume, &[20], &[b])?)
    })
    .and_then(|()| send_signal(pid, Signal::STOP))
    .and_then(|()| {
        until("the lock", || {
            Ok(taken.insert(store.run(client.lock("operator"))).is_ok())
        })
    });
    if paused.is_err() {
        repair.kill()?;
    }
    send_signal(pid, Signal::CONT)?;
    let output = String::from_utf8(repair.wait_with_output()?.stderr)?;
    paused?;
    ensure!(
        output.contains("cannot hold SeaweedFS's lock") && store.holders(volume)?.len() == 3,
        "{output}"
    );
    Ok(())
}

/// A step must not wait for the slowest one of the previous round.
///
/// Scenario: A large SeaweedFS volume is copied slowly, and another one loses a copy meanwhile. That is repaired beside it.
#[test]
fn a_long_copy_holds_up_no_other_servers() -> Result<()> {
    let mut store = up(&Layout::of(&[1, 2, 3, 4, 5, 6]))?;
    let (small, [lost, source, spare, rest @ ..]) = store.volume::<6>("010")?;
    store.put(small, &FIRST, SMALL, &[lost, source])?;
    [lost, source, spare].into_iter().try_for_each(|nth| store.kill(nth))?;
    let (big, [a, b, ..]) = store.volume::<6>("010")?;
    large(&store, big, 80, &[a, b])?;
    store.kill(a)?;
    store.supervise(&json!({"grace_s": 0, "rate_mib": 1}))?;
    ensure!(rest.contains(&receiver(&store, big)?));
    // The server with the most room gets the copy.
    store.servers[spare].arguments.push("-max=80".to_owned());
    [spare, source].into_iter().try_for_each(|nth| store.start(nth))?;
    until("the small copy", || Ok(store.holders(small)?.contains(&spare)))?;
    ensure!(store.holders(big)? == [b], "it has waited for the large one");
    let explained = store.group()?.output_of("explain")?;
    let runs = |line: &str| line.starts_with(&format!("runs: copy volume {big} ")) && line.contains(" of about ");
    ensure!(explained.lines().any(runs), "{explained}");
    Ok(())
}

/// Regression: the copy was abandoned after 1.5 s and restarted after a delay. On a busy machine it never finished.
///
/// Scenario: The source of a SeaweedFS volume copy stalls until the supervisors miss it, and resumes. The copy
/// continues.
#[test]
fn a_copy_outlasts_a_short_stall() -> Result<()> {
    let (mut store, volume, [a, b, c]) = with_a_volume()?;
    large(&store, volume, 8, &[a, b])?;
    store.supervise(&json!({"grace_s": 0, "rate_mib": 1}))?;
    store.kill(a)?;
    receiver(&store, volume)?;
    store.servers[b].signal(Signal::STOP)?;
    store.await_finding("servers.hang")?;
    store.servers[b].signal(Signal::CONT)?;
    store.settles(volume, &[b, c])?;
    let events = store.group()?.output_of("events")?;
    ensure!(!events.contains("given up"), "{events}");
    Ok(())
}
