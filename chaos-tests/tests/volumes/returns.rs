//! A server comes back with other objects than the rest.

use std::fs::File;

use reqwest::Method;

use super::*;

/// `a` is dead, and `c` has taken its place.
fn replace(store: &mut Store, volume: u32, [a, b, c]: [usize; 3]) -> Result<()> {
    store.kill(a)?;
    store.storage("repair")?;
    store.settles(volume, &[b, c])
}

/// Scenario: A SeaweedFS volume server comes back with an object that no other copy has: the others get it, and its files stay.
#[test]
fn objects_that_only_the_returned_copy_has_are_kept() -> Result<()> {
    let (mut store, volume, [a, b, c]) = with_a_volume()?;
    store.put(volume, &[7], SMALL, &[a])?;
    replace(&mut store, volume, [a, b, c])?;
    store.put(volume, &[8, 9], SMALL, &[b, c])?;
    store.start(a)?;
    store.storage("repair")?;
    store.settles(volume, &[b, c])?;
    ensure!(store.has(volume, &[1, 2, 3, 7, 8, 9], &[b, c])?);
    ensure!(store.servers[a].file(volume, "dat").exists());
    Ok(())
}

/// Scenario: Objects are deleted while a SeaweedFS volume server is down: they are deleted there too, and do not come
/// back.
#[test]
fn deletions_are_repeated_and_nothing_else_is_deleted() -> Result<()> {
    let (mut store, volume, [a, b]) = with_a_volume()?;
    // Another object under the same number, as in two volumes that have got one id.
    let other = format!("{}/{volume},0900000002?type=replicate", store.servers[a].address);
    store.request(Method::PUT, &other, b"other".to_vec())?;
    store.put(volume, &[9], SMALL, &[b])?;
    store.kill(a)?;
    store.delete(volume, 2, &[b])?;
    store.delete(volume, 9, &[b])?;
    store.start(a)?;
    store.supervise(&json!({}))?;
    until("the repair", || Ok(!store.steps()?.is_empty()))?;
    ensure!(!store.has(volume, &[2], &[a])? && !store.has(volume, &[2], &[b])?);
    ensure!(store.has(volume, &[1, 3], &[a, b])?);
    ensure!(store.request(Method::GET, &other, Vec::new())?.1 == b"other");
    Ok(())
}

/// Scenario: The newest copies of a SeaweedFS volume are the smallest, since they were compacted: the large old one is
/// quarantined.
#[test]
fn the_smallest_copies_stay_if_they_are_the_newest() -> Result<()> {
    let (mut store, volume, [a, b, c]) = with_a_volume()?;
    store.put(volume, &[4], 1 << 20, &[a, b])?;
    store.put(volume, &[5], SMALL, &[a, b])?;
    replace(&mut store, volume, [a, b, c])?;
    store.delete(volume, 4, &[b, c])?;
    store.put(volume, &[6], SMALL, &[b, c])?;
    until("a compaction", || {
        store.get_json("/vol/vacuum?garbageThreshold=0.1")?;
        Ok(store.servers[b].file(volume, "dat").metadata()?.len() < 1 << 20)
    })?;
    store.start(a)?;
    store.storage("repair")?;
    store.settles(volume, &[b, c])?;
    ensure!(store.has(volume, &[1, 2, 3, 5, 6], &[b, c])? && !store.has(volume, &[4], &[b])?);
    Ok(())
}

/// Scenario: The clock of a SeaweedFS volume server is five minutes ahead, so its old copy appears newest: it is still
/// quarantined.
#[test]
fn times_of_files_decide_nothing() -> Result<()> {
    let (mut store, volume, [a, b, c]) = with_a_volume()?;
    replace(&mut store, volume, [a, b, c])?;
    store.put(volume, &[4], SMALL, &[b, c])?;
    let ahead = store.servers[b].file(volume, "dat").metadata()?.modified()? + Duration::from_mins(5);
    for extension in ["dat", "idx"] {
        File::open(store.servers[a].file(volume, extension))?.set_modified(ahead)?;
    }
    store.start(a)?;
    store.storage("repair")?;
    store.settles(volume, &[b, c])
}
