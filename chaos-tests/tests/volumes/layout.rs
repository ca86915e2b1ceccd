//! The placement of copies, and free space.

use std::fs;

use super::*;

/// Scenario: Both copies of a SeaweedFS volume are in one rack: a third is made elsewhere before one of them goes.
#[test]
fn copies_in_one_rack_are_spread() -> Result<()> {
    let (mut store, volume, [a, b, c]) = with_a_volume()?;
    store.kill(b)?;
    store.servers[b].arguments.push(format!("-rack=r{}", a + 1));
    store.start(b)?;
    let output = store.storage("repair")?;
    ensure!(
        output
            .find("copy volume")
            .is_some_and(|copy| Some(copy) < output.find("files are kept")),
        "{output}"
    );
    let holders = store.holders(volume)?;
    ensure!(holders.len() == 2 && holders.contains(&c) && store.has(volume, &FIRST, &holders)?);
    Ok(())
}

/// Scenario: The disk of a SeaweedFS volume server is nearly full: it gets no copy, and this is reported.
#[test]
fn no_copy_goes_to_a_full_disk() -> Result<()> {
    let (mut store, volume, [a, b, c, d]) = with_a_volume()?;
    store.put(volume, &[4], 2 << 20, &[a, b])?;
    store.kill(c)?;
    let small = "mount -t tmpfs -o size=1m tmpfs \"$PWD\" && cd \"$PWD\" && exec \"$@\"";
    store.servers[c].wrapper = ["unshare", "-rm", "sh", "-c", small, "sh"].map(str::to_owned).into();
    // By its slots it would be the first choice.
    store.servers[c].arguments.push("-max=99".to_owned());
    store.start(c)?;
    await_output(&store, "check", "servers.disk")?;
    until("the size of both copies", || {
        Ok(store
            .topology()?
            .copies(volume)
            .all(|(_, _, copy)| copy.size >= 2 << 20))
    })?;
    store.kill(a)?;
    store.storage("repair")?;
    store.settles(volume, &[b, d])
}

/// Scenario: SeaweedFS's volume servers have almost no free slots: this is reported before a loss stops writes, and no
/// volume is requested.
#[test]
fn used_slots_are_reported_before_a_failure() -> Result<()> {
    let mut store = up(&Layout {
        volume_flags: &["-max=2"],
        ..Layout::of(&[1, 2])
    })?;
    let (volume, servers) = store.volume::<2>("010")?;
    store.put(volume, &FIRST, SMALL, &servers)?;
    store.supervise(&json!({}))?;
    store.await_finding("servers.room")?;
    store.volume::<2>("010")?;
    store.await_finding("servers.full")?;
    ensure!(store.group()?.logged("SeaweedFS could not be changed")?.is_empty());
    Ok(())
}

/// Scenario: All writable volumes of a bucket have a copy on one SeaweedFS server: further ones are made beforehand, and none for an empty bucket.
#[test]
fn buckets_with_data_get_a_volume_for_every_loss() -> Result<()> {
    let (mut store, ..) = with_a_volume::<4>()?;
    store.supervise(&json!({}))?;
    store.get_json("/vol/grow?count=1&collection=empty&replication=010")?;
    let of = |bucket: &str| -> Result<Vec<Vec<String>>> {
        let topology = store.topology()?;
        let own = topology
            .volumes()
            .into_iter()
            .filter(|id| topology.volume(*id).is_some_and(|it| it.collection == bucket));
        Ok(own.map(|id| topology.holders(id)).collect())
    };
    until("a volume without each server", || {
        let mut volumes = of("b")?;
        // The copies of a new one are listed one after the other.
        volumes.retain(|holders| holders.len() == 2);
        Ok(store
            .servers
            .iter()
            .all(|lost| volumes.iter().any(|holders| !holders.contains(&lost.address))))
    })?;
    let enough = of("b")?.len();
    stays("no more", WATCHED, || {
        Ok(of("b")?.len() == enough && of("empty")?.len() == 1)
    })
}

/// Scenario: A change of a SeaweedFS volume's replication was interrupted between its copies: all get the higher one.
#[test]
fn a_change_of_replication_is_finished() -> Result<()> {
    let (mut store, volume, [a, b, c]) = with_a_volume()?;
    store.kill(b)?;
    store.shell(&format!(
        "volume.configure.replication -volumeId {volume} -replication 020"
    ))?;
    store.start(b)?;
    await_output(&store, "check", "volumes.unsettled")?;
    store.storage("repair")?;
    store.settles(volume, &[a, b, c])?;
    ensure!(
        store
            .topology()?
            .copies(volume)
            .all(|(_, _, copy)| copy.placement.copies() == 3)
    );
    ensure!(store.has(volume, &FIRST, &[a, b, c])?);
    Ok(())
}

/// Scenario: A disk from another SeaweedFS is installed, and two buckets have a volume with the same id: this is
/// reported, and nothing is changed.
#[test]
fn volumes_that_share_a_number_are_left_alone() -> Result<()> {
    let (mut store, volume, [a, b, c]) = with_a_volume()?;
    store.kill(c)?;
    for extension in ["dat", "idx", "vif"] {
        let foreign = store.servers[c].dir.join(format!("other_{volume}.{extension}"));
        fs::copy(store.servers[a].file(volume, extension), foreign)?;
    }
    store.put(volume, &[5], SMALL, &[a, b])?;
    store.start(c)?;
    // A master of 4.53 marks all copies read-only.
    if version_is("4.18")? {
        store.put(volume, &[4], SMALL, &[c])?;
    }
    let output = store.storage("repair")?;
    ensure!(
        output.contains("volumes.duplicate") && store.holders(volume)?.len() == 3,
        "{output}"
    );
    ensure!(!store.has(volume, &[4], &[a])? && !store.has(volume, &[5], &[c])?);
    Ok(())
}

/// Scenario: A SeaweedFS volume is erasure coded on three servers: it is left alone, and a finding warns that one loss
/// would destroy it.
#[test]
fn shards_are_not_touched_and_their_risk_is_reported() -> Result<()> {
    let (mut store, volume, [a, ..]) = with_a_volume::<3>()?;
    // 4.53 would refuse, because the masters' default replication allows one shard in each rack.
    let anywhere = "-collection b -shardReplicaPlacement 000";
    store.shell(&format!("ec.encode -volumeId {volume} {anywhere} -force"))?;
    // The script spreads only the shards that the masters know by then, which may be none.
    until("14 shards on several servers", || {
        let servers = store.topology()?.servers;
        let counts: Vec<u32> = servers
            .values()
            .filter_map(|it| it.shards.get(&volume))
            .map(|bits| bits.count_ones())
            .collect();
        if counts == [14] {
            store.shell(&format!("ec.balance {anywhere} -apply"))?;
        }
        Ok(counts.iter().sum::<u32>() == 14 && !counts.contains(&14))
    })?;
    await_output(&store, "check", "shards.risk")?;
    let before = store.topology()?.servers;
    ensure!(!store.storage("repair")?.contains("done") && store.topology()?.servers == before);
    let shards = |nth: &usize| {
        before[&store.servers[*nth].address]
            .shards
            .get(&volume)
            .map(|bits| bits.count_ones())
    };
    store.kill((0..3).max_by_key(shards).unwrap_or(a))?;
    await_output(&store, "check", "shards.lost")
}
