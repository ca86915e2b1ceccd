//! The replicated record, and operations through the supervisors' API.

use std::{fs, thread};

use anyhow::Context as _;
use quorate_chaos::seaweedfs::content;
use rustix::process::Signal;
use serde_json::Value;

use super::copying::{large, receiver};
use super::*;

/// Runs `storage policy` for eight buckets at once. Returns the number of policies afterwards.
fn eight_policies(store: &Store, run: impl Fn(usize, &str) -> Result<String> + Sync) -> Result<usize> {
    thread::scope(|scope| {
        let run = &run;
        let commands: [_; 8] = std::array::from_fn(|nth| {
            scope.spawn(move || run(nth, &format!("policy bucket{nth} --copies 3 --minimum 2")))
        });
        commands
            .into_iter()
            .try_for_each(|command| command.join().ok().context("a panic")?.map(drop))
    })?;
    Ok(store.storage("policy")?.matches("3 copies (020)").count())
}

fn with_a_filer() -> Result<Store> {
    up(&Layout {
        filer: true,
        ..Layout::of(&[1, 2, 3])
    })
}

/// Makes a supervisor the leader, and waits for its first survey.
fn lead(store: &Store, nth: usize) -> Result<()> {
    until("the transfer", || {
        if store.group()?.status()?.0 == nth {
            return Ok(store.status()?.volumes.is_some());
        }
        let (client, body) = (
            store.group()?.client()?,
            json!({"to": format!("s{}", nth + 1), "why": "test"}),
        );
        store.run(client.post::<Value>("/v1/raft/transfer", &body))?;
        Ok(false)
    })
}

fn follower(store: &Store) -> Result<usize> {
    Ok((store.group()?.status()?.0 + 1) % 3)
}

fn await_event(store: &Store, text: &str) -> Result<()> {
    until(text, || {
        let events = operate(store, "events")?;
        ensure!(events.contains(text), "{events}");
        Ok(true)
    })
}

/// Scenario: Eight `storage policy` commands run at once without supervisors: all policies are kept.
#[test]
fn concurrent_direct_policies_are_all_kept() -> Result<()> {
    let store = with_a_filer()?;
    let kept = eight_policies(&store, |_, words| store.storage(words))?;
    ensure!(kept == 8, "{kept} policies were kept");
    Ok(())
}

/// Scenario: Eight `storage policy` commands run at once, two of them past the supervisors. All are kept and audited, also after a restart and the loss of the policy file.
#[test]
fn concurrent_policies_are_all_kept_and_audited() -> Result<()> {
    let mut store = with_a_filer()?;
    store.storage("policy earlier --copies 3")?;
    store.supervise(&json!({}))?;
    await_event(&store, "policy of earlier set")?;
    operate(&store, "storage policy unwanted --copies 3 --dry-run")?;
    let run = |nth, words: &str| {
        if nth < 2 {
            store.storage(words)
        } else {
            operate(&store, &format!("storage {words}"))
        }
    };
    let kept = eight_policies(&store, run)?;
    ensure!(kept == 9, "{kept} policies were kept");
    let audited = |store: &Store| (0..8).try_for_each(|nth| await_event(store, &format!("policy of bucket{nth} set")));
    audited(&store)?;
    store.restart_supervisors()?;
    let filer = &store.filer.as_ref().context("no filer")?.address;
    store.request(
        reqwest::Method::DELETE,
        &format!("{filer}/etc/quorate/storage-policy.json"),
        Vec::new(),
    )?;
    await_event(&store, "restore the missing storage-policy.json")?;
    ensure!(store.storage("policy")?.matches("3 copies (020)").count() == 9);
    audited(&store)
}

/// Scenario: Both servers of a SeaweedFS volume are down, and a supervisor with a new disk becomes the leader: it reports the volume as lost.
#[test]
fn a_wiped_supervisor_knows_the_lost_volumes() -> Result<()> {
    let (mut store, _, [a, b, _]) = with_a_volume()?;
    store.supervise(&json!({"grace_s": 3600}))?;
    [a, b].into_iter().try_for_each(|nth| store.kill(nth))?;
    await_event(&store, "volumes.lost")?;
    let wiped = follower(&store)?;
    store
        .group_mut()?
        .restart_one(wiped, |data_dir| Ok(fs::remove_dir_all(data_dir)?))?;
    lead(&store, wiped)?;
    store.await_finding("volumes.lost")
}

/// Scenario: A SeaweedFS volume is repaired, and all supervisors restart: no write goes to its old location while servers may cache that.
#[test]
fn the_fence_of_a_repaired_volume_survives_a_restart() -> Result<()> {
    let (mut store, volume, [a, b, c]) = with_a_volume()?;
    // A write as a client sends it, for which `b` looks up the other copy.
    let write = |store: &Store, object: u64| -> Result<bool> {
        let url = format!("{}/{volume},{object:02x}00000001", store.servers[b].address);
        let (status, _) = store.request(reqwest::Method::PUT, &url, content(object, SMALL))?;
        Ok(status.is_success())
    };
    ensure!(write(&store, 10)? && store.has(volume, &[10], &[a, b])?);
    store.supervise(&json!({"grace_s": 0}))?;
    store.kill(a)?;
    store.settles(volume, &[b, c])?;
    until("the fence", || Ok(!store.is_writable(volume)?))?;
    store.restart_supervisors()?;
    store.await_finding("servers.gone")?;
    if version_is("4.18")? {
        return stays("the fence", WATCHED, || Ok(!store.is_writable(volume)?));
    }
    // A master of 4.53 lifts the mark at each heartbeat. Its servers cache no location, so a write needs no fence.
    for extension in ["dat", "idx", "vif"] {
        fs::remove_file(store.servers[a].file(volume, extension))?;
    }
    store.start(a)?;
    (0..3).try_for_each(|nth| store.group()?.signal(nth, Signal::STOP))?;
    until("the mark to lapse", || store.is_writable(volume))?;
    for object in 11..20 {
        ensure!(write(&store, object)? && store.has(volume, &[object], &[b, c])?);
    }
    Ok(())
}

/// Scenario: The leadership moves during a slow copy of a SeaweedFS volume: the former leader releases the lock to the new one.
#[test]
fn a_deposed_leader_releases_the_lock() -> Result<()> {
    let (mut store, volume, [a, b, c]) = with_a_volume()?;
    large(&store, volume, 40, &[a, b])?;
    store.supervise(&json!({"grace_s": 0, "rate_mib": 1}))?;
    store.kill(a)?;
    receiver(&store, volume)?;
    let next = follower(&store)?;
    lead(&store, next)?;
    until("the new leader's repair", || {
        Ok(store.status()?.running.iter().any(|it| it.running_ms > 1000))
    })?;
    let refusal = store
        .run(store.client().lock("test"))
        .err()
        .context("the lock is free")?
        .to_string();
    ensure!(refusal.contains(&format!("supervisor s{}", next + 1)), "{refusal}");
    ensure!(
        !store.holders(volume)?.contains(&c),
        "it waited for the end of the copy"
    );
    Ok(())
}

/// Scenario: Only the leading supervisor's file has automatic repair for SeaweedFS: the majority's `repair: manual` holds, and a repair job still works.
#[test]
fn the_leaders_file_does_not_overrule_the_majority() -> Result<()> {
    let (mut store, volume, [a, b, c]) = with_a_volume()?;
    store.supervise(&json!({"grace_s": 0, "repair": "manual"}))?;
    let odd = follower(&store)?;
    store.group_mut()?.restart_one(odd, |data_dir| {
        let file = data_dir.with_extension("yaml");
        Ok(fs::write(
            &file,
            fs::read_to_string(&file)?.replace("manual", "automatic"),
        )?)
    })?;
    lead(&store, odd)?;
    store.kill(a)?;
    stays("no repair", WATCHED, || no_steps(&store))?;
    ensure!(operate(&store, "--json doctor")?.contains("config.differs"));
    ensure!(operate(&store, "storage repair --dry-run")?.contains("copy volume") && no_steps(&store)?);
    operate(&store, "storage repair --scrub")?;
    ensure!(store.has(volume, &FIRST, &[b, c])?);
    Ok(())
}

/// Scenario: A SeaweedFS volume server is drained across a change of leader, and then another without supervisors: every object keeps two copies.
#[test]
fn a_drain_survives_a_change_of_leader() -> Result<()> {
    let (mut store, volume, [a, b, c]) = with_a_volume()?;
    store.supervise(&json!({"repair": "manual"}))?;
    let [first, second] = [a, b].map(|nth| &store.servers[nth].address);
    let lock = store.run(store.client().lock("test"))?;
    let started: Value = serde_json::from_str(&operate(&store, &format!("--json storage drain {first} --no-wait"))?)?;
    lead(&store, follower(&store)?)?;
    store.run(lock.release());
    operate(&store, &format!("job wait {} --timeout 60s", started["job"]["id"]))?;
    ensure!(!store.holders(volume)?.contains(&a) && store.has(volume, &FIRST, &[b, c])?);
    let refusal = store.group()?.output_of(&format!("storage drain {second}"))?;
    ensure!(refusal.contains("no other server can take"), "{refusal}");
    operate(&store, &format!("storage drain {first} --undo"))?;
    store.storage(&format!("drain {second}"))?;
    ensure!(!store.holders(volume)?.contains(&b) && store.has(volume, &FIRST, &[a, c])?);
    Ok(())
}

/// Scenario: A SeaweedFS volume server is down during a pause, and then in maintenance: its copy is replaced only after both have ended.
#[test]
fn pause_and_maintenance_hold_repairs_back() -> Result<()> {
    let (mut store, volume, [a, b, c]) = with_a_volume()?;
    store.supervise(&json!({"grace_s": 0}))?;
    operate(&store, "pause --cluster store")?;
    store.kill(a)?;
    let server = &store.servers[a].address;
    let waits_for = |text: &str| {
        until(text, || {
            Ok(store
                .status()?
                .deferred_actions
                .iter()
                .any(|it| it.waiting_for.contains(text)))
        })
    };
    waits_for("resume")?;
    operate(&store, &format!("maintenance start {server}"))?;
    operate(&store, "resume --cluster store")?;
    waits_for("maintenance")?;
    no_steps(&store)?;
    operate(&store, &format!("maintenance end {server}"))?;
    store.settles(volume, &[b, c])
}

/// Scenario: A copy would take a SeaweedFS volume server below its `-minFreeSpacePercent`: it goes to another server.
#[test]
fn a_repair_respects_the_minimum_free_space() -> Result<()> {
    let mut store = up(&Layout::of(&[1, 2, 3, 4]))?;
    // Each gets a disk of its own, so that this machine's free space does not matter.
    let mount = |store: &mut Store, nth: usize, mib: u32| {
        store.kill(nth)?;
        let script = format!("mount -t tmpfs -o size={mib}m tmpfs \"$PWD\" && cd \"$PWD\" && exec \"$@\"");
        store.servers[nth].wrapper = ["unshare", "-rm", "sh", "-c", &script, "sh"].map(str::to_owned).into();
        store.servers[nth]
            .arguments
            .extend(["-minFreeSpace=", "-minFreeSpacePercent=50"].map(str::to_owned));
        store.start(nth)
    };
    let (volume, [a, b, small, roomy]) = store.volume("010")?;
    let objects = large(&store, volume, 3, &[a, b])?;
    store.servers[small].arguments.push("-max=99".to_owned());
    mount(&mut store, small, 5)?;
    mount(&mut store, roomy, 16)?;
    store.supervise(&json!({"grace_s": 0, "min_free_percent": 50}))?;
    until("the sizes", || {
        Ok(store
            .topology()?
            .copies(volume)
            .all(|(_, _, copy)| copy.size >= 3 << 20))
    })?;
    store.kill(a)?;
    until("a copy", || Ok(store.holders(volume)?.len() == 2))?;
    ensure!(store.has(volume, &objects, &[roomy])?);
    Ok(())
}
