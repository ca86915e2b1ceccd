//! Buckets and folders with a policy, through a filer.

use std::fs;

use anyhow::Context as _;
use quorate_chaos::seaweedfs::content;
use reqwest::Method;

use super::*;

fn with_policy(racks: &[u8], policy: &str) -> Result<Store> {
    let mut store = up(&Layout {
        filer: true,
        ..Layout::of(racks)
    })?;
    store.storage(&format!("policy data {policy}"))?;
    store.supervise(&json!({"grace_s": 3600}))?;
    written(&store, 1)?;
    // The master keeps creating volumes after the first. This creates none, and waits for those.
    store.get_json("/vol/grow?count=0&collection=data")?;
    Ok(store)
}

fn file(store: &Store, method: Method, path: &str, body: Vec<u8>) -> Result<Vec<u8>> {
    let filer = &store.filer.as_ref().context("no filer")?.address;
    let (status, reply) = store.request(method, &format!("{filer}/{path}"), body)?;
    ensure!(status.is_success(), "{status} {}", String::from_utf8_lossy(&reply));
    Ok(reply)
}

fn written(store: &Store, object: u64) -> Result<()> {
    until("a write", || {
        file(
            store,
            Method::PUT,
            &format!("buckets/data/{object}"),
            content(object, SMALL),
        )
        .map(|_| true)
    })
}

fn is_read(store: &Store, object: u64) -> Result<bool> {
    Ok(file(store, Method::GET, &format!("buckets/data/{object}"), Vec::new())? == content(object, SMALL))
}

/// Waits until new data gets this replication.
fn rule(store: &Store, replication: &str) -> Result<()> {
    await_output(store, "policy", &format!("({replication})"))
}

/// The volumes of a collection that the masters list now.
fn volumes(store: &Store, collection: &str) -> Result<Vec<u32>> {
    let topology = store.topology()?;
    let is_own = |id: &u32| topology.volume(*id).is_some_and(|it| it.collection == collection);
    Ok(topology.volumes().into_iter().filter(is_own).collect())
}

/// Waits until each of these has two copies. They are named beforehand: a volume is not listed while its replication is changed.
fn have_two_copies(store: &Store, volumes: &[u32]) -> Result<()> {
    ensure!(!volumes.is_empty());
    until("two copies of everything", || {
        let topology = store.topology()?;
        for id in volumes {
            let copies: Vec<_> = topology.copies(*id).map(|(at, _, copy)| (at, copy)).collect();
            ensure!(copies.len() == 2, "volume {id} of {volumes:?}: {copies:?}");
        }
        Ok(true)
    })
    .with_context(|| format!("{:#?}", store.status()))
}

/// Fewer servers are left than the minimum: objects are read, the rule is not lowered, and no write is assigned.
fn is_read_only(store: &Store, replication: &str) -> Result<()> {
    store.await_finding("bucket.unwritable")?;
    rule(store, replication)?;
    until("the object", || is_read(store, 1))?;
    for id in volumes(store, "data")? {
        ensure!(
            !store.is_writable(id)?,
            "volume {id} takes writes: {:?}",
            store.topology()?.copies(id).collect::<Vec<_>>()
        );
    }
    Ok(())
}

/// The command must wait until the filer applies the rule, or the first objects get the default replication.
///
/// Scenario: A bucket that does not exist yet gets a policy, at a filer that has just started: its first object has all copies.
#[test]
fn a_policy_holds_for_the_first_object() -> Result<()> {
    let store = up(&Layout {
        filer: true,
        ..Layout::of(&[1, 2, 3])
    })?;
    store.storage("policy data --copies 3 --minimum 3")?;
    written(&store, 1)?;
    let topology = store.topology()?;
    let copies = |id: &u32| topology.volume(*id).map(|volume| volume.placement.copies());
    let copies: Vec<_> = volumes(&store, "data")?.iter().filter_map(copies).collect();
    ensure!(!copies.is_empty() && copies.iter().all(|it| *it == 3), "{copies:?}");
    let rules = store.shell("fs.configure")?;
    ensure!(rules.matches("locationPrefix").count() == 1, "{rules}");
    Ok(())
}

/// Scenario: A bucket must have three copies, and one of three SeaweedFS volume servers dies: the bucket stays readable
/// but not writable, and this is reported.
#[test]
fn a_bucket_that_needs_all_copies_takes_no_writes() -> Result<()> {
    let mut store = with_policy(&[1, 2, 3], "--copies 3 --minimum 3")?;
    store.kill(0)?;
    is_read_only(&store, "020")?;
    store.start(0)?;
    written(&store, 2)
}

/// Scenario: Two of three SeaweedFS volume servers die, and a bucket may go on with one copy: what is written gets the second one later.
#[test]
fn data_that_was_written_with_one_copy_is_completed() -> Result<()> {
    let mut store = with_policy(&[1, 2, 3], "--copies 2 --minimum 1")?;
    [0, 1].into_iter().try_for_each(|nth| store.kill(nth))?;
    rule(&store, "000")?;
    written(&store, 2)?;
    let mut all = volumes(&store, "data")?;
    [0, 1].into_iter().try_for_each(|nth| store.start(nth))?;
    all.extend(volumes(&store, "data")?);
    rule(&store, "010")?;
    have_two_copies(&store, &all)?;
    store.kill(2)?;
    until("the object from its second copy", || is_read(&store, 2))
}

/// Treating it as a volume whose server may be restarting would block its writes for the whole grace period.
///
/// Scenario: A SeaweedFS volume is raised to two copies, and the copy fails: it is tried again without a grace period.
#[test]
fn a_raise_that_was_interrupted_continues() -> Result<()> {
    let store = with_policy(&[1, 2], "--copies 1 --minimum 1")?;
    let all = volumes(&store, "data")?;
    let other = 1 - store.holders(all[0])?[0];
    let obstacle = store.servers[other].dir.join(format!("data_{}.dat", all[0]));
    fs::create_dir_all(obstacle.join("not-empty"))?;
    store.storage("policy data --copies 2 --minimum 1")?;
    until("a failed copy", || {
        Ok(!store.group()?.logged("a repair of SeaweedFS failed")?.is_empty())
    })?;
    fs::remove_dir_all(obstacle)?;
    have_two_copies(&store, &all)
}

/// Scenario: Two of three SeaweedFS volume servers die, and a bucket needs two copies: it is read, and not written.
#[test]
fn below_the_minimum_nothing_is_written() -> Result<()> {
    let mut store = with_policy(&[1, 2, 3], "--copies 3 --minimum 2")?;
    [0, 1].into_iter().try_for_each(|nth| store.kill(nth))?;
    is_read_only(&store, "010")
}

/// Scenario: One of two racks is lost while an operator edits the filers' rules: a bucket continues within the other
/// rack, and the operator's rule stays.
#[test]
fn a_rack_is_lost_and_rules_of_others_stay() -> Result<()> {
    let mut store = with_policy(&[1, 1, 2], "--copies 2 --minimum 2")?;
    store.kill(2)?;
    rule(&store, "001")?;
    store.shell("fs.configure -locationPrefix /tmp/ -ttl 1d -apply\nfs.configure -locationPrefix /buckets/data/ -replication 020 -apply")?;
    rule(&store, "001")?;
    written(&store, 2)?;
    store.start(2)?;
    rule(&store, "010")?;
    let rules = store.shell("fs.configure")?;
    ensure!(rules.contains("/tmp/") && rules.contains("1d"), "{rules}");
    Ok(())
}

/// Scenario: A bucket has a grace period of its own: its SeaweedFS volumes are copied while the others still wait.
#[test]
fn a_policy_has_its_own_grace_period() -> Result<()> {
    let mut store = with_policy(&[1, 2, 3], "--copies 2 --grace 0 --rate 50")?;
    let (other, [a, b, _]) = store.volume("010")?;
    store.get_json(&format!(
        "/vol/grow?count=1&collection=data&dataCenter=DefaultDataCenter&rack=r{}&dataNode={}",
        a + 1,
        store.servers[a].address
    ))?;
    let all = volumes(&store, "data")?;
    store.kill(a)?;
    have_two_copies(&store, &all)?;
    ensure!(store.holders(other)? == [b]);
    Ok(())
}

/// Scenario: A folder of the filers outside the buckets has a policy: it goes on with one copy, is completed later, and no other folder follows.
#[test]
fn a_folder_has_a_policy_of_its_own() -> Result<()> {
    let mut store = with_policy(&[1, 2], "--copies 2 --minimum 2")?;
    store.shell("fs.configure -locationPrefix /taken/ -collection theirs -apply")?;
    for (path, why) in [("/buckets/data/a", "multipart uploads"), ("/taken", "`theirs`")] {
        let refused = store.command(&format!("storage policy {path} --copies 2")).output()?;
        let output = String::from_utf8(refused.stderr)?;
        ensure!(refused.status.code() == Some(2) && output.contains(why), "{output}");
    }
    ensure!(
        store
            .storage("policy /logs/a_b --copies 2 --minimum 1")?
            .contains("/logs/a_b/")
    );
    store.kill(0)?;
    rule(&store, "000")?;
    until("a write", || {
        file(&store, Method::PUT, "logs/a_b/2", content(2, SMALL)).map(|_| true)
    })?;
    is_read_only(&store, "010")?;
    let own = volumes(&store, "_logs_a=b")?;
    store.start(0)?;
    have_two_copies(&store, &own)?;
    store.storage("policy /logs/a_b/ --remove")?;
    ensure!(!store.shell("fs.configure")?.contains("logs"));
    store.kill(1)?;
    until("the file from its second copy", || {
        Ok(file(&store, Method::GET, "logs/a_b/2", Vec::new())? == content(2, SMALL))
    })
}

/// Whether any rule names a replication.
fn has_rule(store: &Store) -> Result<bool> {
    let rules = file(store, Method::GET, "etc/seaweedfs/filer.conf", Vec::new())?;
    let rules: serde_json::Value = serde_json::from_slice(&rules)?;
    let mut rules = rules["locations"].as_array().into_iter().flatten();
    Ok(rules.any(|rule| rule["replication"].as_str().is_some_and(|it| !it.is_empty())))
}

/// A rule written from an outdated policy would never be removed, and could later block the bucket's writes.
///
/// Scenario: A bucket's policy is removed, and a SeaweedFS volume server dies at the same moment: no rule is left.
#[test]
fn a_policy_that_is_removed_leaves_no_rule() -> Result<()> {
    let mut store = with_policy(&[1, 2, 3], "--copies 3 --minimum 1")?;
    store.kill(0)?;
    rule(&store, "010")?;
    // They read the policies a second after they wrote a rule, and then not for five.
    std::thread::sleep(WATCHED / 2);
    store.storage("policy data --remove")?;
    store.kill(1)?;
    std::thread::sleep(WATCHED);
    until("no rule", || Ok(!has_rule(&store)?))
}

/// Regression: the command reported that there was no policy.
///
/// Scenario: The removal of a bucket's policy was interrupted, and its rule is left: the same command removes it.
#[test]
fn a_removal_that_was_interrupted_can_be_repeated() -> Result<()> {
    let store = up(&Layout {
        filer: true,
        ..Layout::of(&[1, 2])
    })?;
    store.shell("fs.configure -locationPrefix /buckets/data/ -replication 010 -apply")?;
    ensure!(has_rule(&store)?);
    store.storage("policy data --remove")?;
    ensure!(!has_rule(&store)?);
    Ok(())
}

/// Servers report a deleted bucket with their next heartbeat. Regression: one that died before that caused a critical
/// alarm for a day.
///
/// Scenario: The last copy of a SeaweedFS bucket's volume is lost with its server, after the other was deleted. That is
/// a loss only while the bucket exists.
#[test]
fn the_volumes_of_a_deleted_bucket_are_not_lost() -> Result<()> {
    let mut store = up(&Layout {
        filer: true,
        ..Layout::of(&[1, 2])
    })?;
    store.get_json("/vol/grow?count=1&collection=data&replication=010")?;
    let volume = volumes(&store, "data")?.pop().context("no volume")?;
    file(&store, Method::PUT, "buckets/data/empty", Vec::new())?;
    store.supervise(&json!({"grace_s": 3600}))?;
    until("a survey", || Ok(store.status()?.servers == 2))?;
    store.shell(&format!(
        "volume.delete -node {} -volumeId {volume}",
        store.servers[0].grpc_name()
    ))?;
    store.await_finding("volumes.copies")?;
    store.kill(1)?;
    store.await_finding("volumes.lost")?;
    let is_reported = || {
        Ok(store
            .status()?
            .findings
            .iter()
            .any(|it| it.code.as_str() == "volumes.lost"))
    };
    stays("the alarm", WATCHED, is_reported)?;
    file(&store, Method::DELETE, "buckets/data?recursive=true", Vec::new())?;
    until("the finding to clear", || Ok(!is_reported()?))
}

/// Regression: the supervisors waited for the server as after an election, so no rule was lowered, and the bucket
/// accepted no writes until the process had exited.
///
/// Scenario: One of three SeaweedFS volume servers shuts down slowly. A bucket whose target is three copies immediately
/// continues with two.
#[test]
fn a_server_that_is_stopping_counts_as_gone() -> Result<()> {
    let mut store = up(&Layout {
        filer: true,
        volume_flags: &["-preStopSeconds=600"],
        ..Layout::of(&[1, 2, 3])
    })?;
    store.storage("policy data --copies 3 --minimum 2")?;
    store.supervise(&json!({"grace_s": 3600}))?;
    written(&store, 1)?;
    until("a master that is not new", || {
        Ok(!store.run(store.client().is_warming_up()))
    })?;
    store.servers[0].signal(rustix::process::Signal::TERM)?;
    let mut codes = Vec::new();
    until("its departure", || {
        codes = store.status()?.findings.into_iter().map(|it| it.code).collect();
        Ok(codes
            .iter()
            .any(|code| code.as_str() == "servers.gone" || code.as_str() == "servers.unheard"))
    })?;
    ensure!(
        !codes.iter().any(|code| code.as_str() == "servers.unheard"),
        "{codes:?}"
    );
    rule(&store, "010")?;
    written(&store, 2)
}
