//! Copies that are torn, corrupt or read-only.

use std::fs;
use std::os::unix::fs::FileExt as _;

use super::*;

/// What a crash during a write leaves of a data file.
type Tear = fn(&mut Vec<u8>);

/// The process died while it wrote an object. 4.18 loads such a copy read-only, and 4.53 cuts the end off.
const PARTIAL: Tear = |data| data.extend([7; 4096]);
/// The power went after the file had grown, and before its content or the index had reached the disk.
const LONGER: Tear = |data| data.extend([0; 4096]);
/// The power went, and the index had reached the disk but the data had not.
const SHORTER: Tear = |data| data.truncate(data.len() - 4096);
const ZEROS: Tear = |data| data.iter_mut().rev().take(2 * SMALL).for_each(|byte| *byte = 0);
/// Bit rot in the first object.
const FLIP: Tear = |data| data[SMALL / 2] ^= 1;

/// Changes a data file while its server is down.
fn change(store: &mut Store, volume: u32, at: usize, how: Tear) -> Result<Vec<u8>> {
    store.kill(at)?;
    let file = store.servers[at].file(volume, "dat");
    let mut data = fs::read(&file)?;
    how(&mut data);
    fs::write(file, &data)?;
    store.start(at)?;
    Ok(data)
}

/// Otherwise the copy stays read-only, and still counts towards the replication.
///
/// Scenario: A SeaweedFS volume server dies during a write, and takes no writes for that volume after its start: the copy is replaced.
#[test]
fn a_torn_copy_is_replaced() -> Result<()> {
    let (mut store, volume, [mut a, mut b, mut c]) = with_a_volume()?;
    for tear in [LONGER, SHORTER] {
        let torn = change(&mut store, volume, a, tear)?;
        await_output(&store, "check", "volumes.torn")?;
        store.storage("repair")?;
        store.settles(volume, &[b, c])?;
        ensure!(store.has(volume, &FIRST, &[b, c])?);
        ensure!(
            fs::read(store.servers[a].file(volume, "dat"))? == torn,
            "the torn copy was changed"
        );
        (a, b, c) = (b, c, a);
    }
    change(&mut store, volume, a, ZEROS)?;
    store.supervise(&json!({"grace_s": 0}))?;
    store.settles(volume, &[b, c])?;
    ensure!(store.has(volume, &FIRST, &[b, c])?);
    Ok(())
}

/// A torn copy refuses writes, so the missing object cannot be merged into it.
///
/// Scenario: Of too many copies of a SeaweedFS volume one is torn and lacks an object: that one goes.
#[test]
fn of_too_many_copies_the_torn_one_goes() -> Result<()> {
    let (mut store, volume, [a, b, c]) = with_a_volume()?;
    store.put(volume, &[7], SMALL, &[a])?;
    store.kill(a)?;
    store.storage("repair")?;
    store.put(volume, &[8, 9], SMALL, &[b, c])?;
    change(&mut store, volume, b, LONGER)?;
    store.start(a)?;
    store.storage("repair")?;
    store.settles(volume, &[a, c])?;
    ensure!(store.has(volume, &[1, 2, 3, 7, 8, 9], &[a, c])?);
    Ok(())
}

/// Scenario: A copy of a SeaweedFS volume is torn, and there is no spare server: it is rebuilt in place.
#[test]
fn a_torn_copy_is_rebuilt_in_place_if_there_is_no_other_server() -> Result<()> {
    let (mut store, volume, [a, b]) = with_a_volume()?;
    store.put(volume, &[7], SMALL, &[a])?;
    change(&mut store, volume, a, LONGER)?;
    store.storage("repair")?;
    store.settles(volume, &[a, b])?;
    ensure!(store.has(volume, &[1, 2, 3, 7], &[a, b])?);
    Ok(())
}

/// Scenario: All copies of a SeaweedFS volume are torn: nothing is changed, and the advice works.
#[test]
fn without_an_intact_copy_an_operator_decides() -> Result<()> {
    let (mut store, volume, [a, b, _]) = with_a_volume()?;
    change(&mut store, volume, a, LONGER)?;
    change(&mut store, volume, b, LONGER)?;
    let output = store.storage("repair")?;
    ensure!(store.holders(volume)?.len() == 2 && store.has(volume, &FIRST, &[a, b])?);
    let commands: Vec<&str> = output.split('`').filter(|part| part.starts_with("volume.")).collect();
    let [mark, vacuum] = commands[..] else {
        anyhow::bail!("{output}")
    };
    for nth in [a, b] {
        store.shell(&mark.replace("ADDRESS", &store.servers[nth].grpc_name()))?;
    }
    store.shell(vacuum)?;
    store.settles(volume, &[a, b])?;
    store.put(volume, &[4], SMALL, &[a, b])?;
    ensure!(store.has(volume, &[1, 2, 3, 4], &[a, b])?);
    Ok(())
}

/// Scenario: A bit flips in a copy of a SeaweedFS volume: it is found, that copy is not copied, and the object is restored.
#[test]
fn a_flipped_bit_is_found_and_repaired() -> Result<()> {
    let mut store = up(&Layout::of(&[1, 2, 3, 4]))?;
    let (volume, [a, b, c, d]) = store.volume("020")?;
    store.put(volume, &FIRST, SMALL, &[a, b, c])?;
    // The largest copy would be the source.
    store.put(volume, &[3], 2 * SMALL, &[a])?;
    change(&mut store, volume, a, FLIP)?;
    store.kill(c)?;
    let output = store.storage("check --scrub")?;
    let copy = format!("copy volume {volume} from {}", store.servers[b].address);
    ensure!(
        output.contains("1 objects do not match") && output.contains(&copy),
        "{output}"
    );
    store.supervise(&json!({"grace_s": 3600}))?;
    until("the object", || store.has(volume, &FIRST, &[a]))?;
    until("no finding", || {
        Ok(store
            .status()?
            .findings
            .iter()
            .all(|it| it.code.as_str() != "volumes.corrupt"))
    })?;
    ensure!(!store.holders(volume)?.contains(&d));
    Ok(())
}

/// Flips bits in the index entries of the first two objects while the server is down: one gets another number, and one a size below zero.
fn flip_index(store: &mut Store, volume: u32, at: usize) -> Result<()> {
    store.kill(at)?;
    let file = store.servers[at].file(volume, "idx");
    let mut index = fs::read(&file)?;
    (index[6], index[28]) = (index[6] ^ 0x40, index[28] ^ 0x80);
    fs::write(file, index)?;
    store.start(at)?;
    ensure!(!store.has(volume, &[1], &[at])? && !store.has(volume, &[2], &[at])?);
    Ok(())
}

/// Scenario: Bits flip in the index of a SeaweedFS volume: a scrub finds the objects that can no longer be read there.
#[test]
fn a_flipped_index_is_found_and_repaired() -> Result<()> {
    let (mut store, volume, [a, b]) = with_a_volume()?;
    flip_index(&mut store, volume, a)?;
    let output = store.storage("repair --scrub")?;
    ensure!(
        output.contains("restore 2 objects") && store.has(volume, &FIRST, &[a, b])?,
        "{output}"
    );
    let output = store.storage("check --scrub")?;
    ensure!(!output.contains("(volumes."), "{output}");
    Ok(())
}

/// Regression: the two damaged copies agreed, so the intact one was quarantined and its objects became unreadable.
///
/// Scenario: A copy of a SeaweedFS volume with a damaged index is copied before the damage is detected, and then the
/// intact one comes back.
#[test]
fn two_damaged_copies_do_not_outvote_an_intact_one() -> Result<()> {
    let (mut store, volume, [a, b, _]) = with_a_volume()?;
    flip_index(&mut store, volume, a)?;
    store.kill(b)?;
    store.storage("repair")?;
    store.start(b)?;
    let output = store.storage("repair")?;
    let holders = store.holders(volume)?;
    ensure!(holders.len() == 2 && store.has(volume, &FIRST, &holders)?, "{output}");
    Ok(())
}

/// Regression: the advice was to upload the object again. Later, a repair left it unreadable until the next scrub.
///
/// Scenario: An object is corrupt in both copies of a SeaweedFS volume, and intact in a quarantined one: it is restored
/// from there.
#[test]
fn a_quarantined_copy_restores_objects_corrupt_in_all_other_copies() -> Result<()> {
    let (mut store, volume, [a, b, c]) = with_a_volume()?;
    change(&mut store, volume, a, FLIP)?;
    store.kill(b)?;
    store.storage("repair")?;
    store.put(volume, &[4], SMALL, &[a, c])?;
    store.start(b)?;
    ensure!(!store.has(volume, &[1], &[a])? && !store.has(volume, &[1], &[c])?);
    let output = store.storage("repair")?;
    store.settles(volume, &[a, c])?;
    ensure!(store.has(volume, &[1, 2, 3, 4], &[a, c])?, "{output}");
    Ok(())
}

/// Flips a bit in a file of a server that runs.
fn flip(store: &Store, volume: u32, at: usize, (extension, byte): (&str, usize)) -> Result<()> {
    let path = store.servers[at].file(volume, extension);
    let flipped = fs::read(&path)?[byte] ^ 0x40;
    Ok(fs::File::options()
        .write(true)
        .open(path)?
        .write_all_at(&[flipped], byte as u64)?)
}

/// The first object's content, and its number in the index.
const CONTENT: (&str, usize) = ("dat", SMALL / 2);
const NUMBER: (&str, usize) = ("idx", 5);

/// A volume at `a` and `c`. `b` has a quarantined copy that lacks object 4.
fn with_a_quarantined_copy() -> Result<(Store, u32, [usize; 3])> {
    let (mut store, volume, [a, b, c]) = with_a_volume()?;
    store.kill(b)?;
    store.storage("repair")?;
    store.put(volume, &[4], SMALL, &[a, c])?;
    store.start(b)?;
    store.storage("repair")?;
    store.settles(volume, &[a, c])?;
    Ok((store, volume, [a, b, c]))
}

/// Regression: the files were deleted before the new copy began, so objects were lost if the source was damaged or died
/// meanwhile.
///
/// Scenario: The next copy of a SeaweedFS volume goes to a server that has a quarantined one: that one is completed,
/// and repairs its damaged source.
#[test]
fn a_quarantined_copy_is_used_again() -> Result<()> {
    let (mut store, volume, [a, b, c]) = with_a_quarantined_copy()?;
    let quarantined = fs::read(store.servers[b].file(volume, "dat"))?;
    flip(&store, volume, a, CONTENT)?;
    store.kill(c)?;
    store.storage("repair")?;
    store.settles(volume, &[a, b])?;
    ensure!(
        fs::read(store.servers[b].file(volume, "dat"))?.starts_with(&quarantined),
        "it was overwritten"
    );
    ensure!(store.has(volume, &[1, 2, 3, 4], &[b])?);
    store.storage("repair --scrub")?;
    ensure!(store.has(volume, &[1, 2, 3, 4], &[a])?);
    Ok(())
}

/// Repairs a volume onto the server of a torn, quarantined copy that alone has object 1 intact.
fn repair_onto_a_torn_copy(tear: Tear) -> Result<(Store, u32, [usize; 2])> {
    let (mut store, volume, [a, b, c]) = with_a_quarantined_copy()?;
    let file = store.servers[b].file(volume, "dat");
    let mut data = fs::read(&file)?;
    tear(&mut data);
    fs::write(file, data)?;
    flip(&store, volume, a, CONTENT)?;
    store.kill(c)?;
    let output = store.storage("repair")?;
    store.settles(volume, &[a, b])?;
    ensure!(store.has(volume, &[1, 2, 3, 4], &[b])?, "{output}");
    Ok((store, volume, [a, b]))
}

/// Scenario: A quarantined torn copy of a SeaweedFS volume has the last intact version of an object: the object is
/// saved before the copy is overwritten.
#[test]
fn a_new_copy_does_not_overwrite_the_last_intact_object() -> Result<()> {
    let (store, volume, [a, _]) = repair_onto_a_torn_copy(LONGER)?;
    ensure!(store.has(volume, &[1, 2, 3, 4], &[a])?);
    Ok(())
}

/// On 4.53 the copy is intact once it is mounted, so it is used again, and a scrub repairs its source.
///
/// Scenario: A quarantined copy of a SeaweedFS volume ends in a partial write, and has the last intact version of an
/// object: the object stays readable.
#[test]
fn the_last_intact_object_outlasts_a_partial_write() -> Result<()> {
    let (store, volume, [a, _]) = repair_onto_a_torn_copy(PARTIAL)?;
    if !version_is("4.18")? {
        store.storage("repair --scrub")?;
    }
    ensure!(store.has(volume, &[1, 2, 3, 4], &[a])?);
    Ok(())
}

/// Regression: no scrub found it, and each repair failed on the nonexistent object that the index listed.
///
/// Scenario: A bit flips in the index of a running SeaweedFS volume server: it is repaired before the server's next
/// start, and blocks no other repair.
#[test]
fn an_index_that_flips_under_a_running_server_is_repaired() -> Result<()> {
    let (mut store, volume, [a, b, c]) = with_a_volume()?;
    flip(&store, volume, a, NUMBER)?;
    await_output(&store, "check --scrub", "1 objects do not match")?;
    store.kill(b)?;
    store.storage("repair")?;
    store.start(b)?;
    let output = store.storage("repair --scrub")?;
    let holders = store.holders(volume)?;
    ensure!(holders.len() == 2, "{output}");
    for nth in [a, b, c].into_iter().filter(|nth| holders.contains(nth)) {
        store.kill(nth)?;
        store.start(nth)?;
    }
    ensure!(store.has(volume, &FIRST, &holders)?, "{output}");
    Ok(())
}

/// Scenario: A SeaweedFS volume server has too little free space, and all its volumes turn read-only: they still count as copies.
#[test]
fn copies_on_a_full_disk_still_count() -> Result<()> {
    let (mut store, volume, [a, _, _]) = with_a_volume()?;
    store.kill(a)?;
    store.servers[a].arguments.push("-minFreeSpace=100".to_owned());
    store.start(a)?;
    until("a read-only copy", || {
        Ok(store.topology()?.copies(volume).any(|(_, _, copy)| copy.read_only))
    })?;
    let output = store.storage("repair")?;
    ensure!(
        output.contains("1 of 1 volumes have all") && !output.contains("done"),
        "{output}"
    );
    ensure!(store.has(volume, &FIRST, &[a])?);
    Ok(())
}

/// Scenario: An operator has marked a copy of a SeaweedFS volume read-only: it stays so, and is not written to.
#[test]
fn a_copy_that_an_operator_has_marked_is_left_alone() -> Result<()> {
    let (mut store, volume, [a, b, c]) = with_a_volume()?;
    store.kill(b)?;
    store.storage("repair")?;
    store.shell(&format!(
        "volume.mark -readonly -volumeId {volume} -node {}",
        store.servers[a].grpc_name()
    ))?;
    let marked = change(&mut store, volume, a, |_| {})?;
    store.start(b)?;
    store.storage("repair")?;
    let holders = store.holders(volume)?;
    ensure!(holders.len() == 2 && holders.contains(&a), "{holders:?}");
    store.put(volume, &[4], SMALL, &[if holders.contains(&b) { b } else { c }])?;
    until("the advice", || {
        let output = store.command("storage repair").output()?.stderr;
        Ok(String::from_utf8(output)?.contains("lacks objects and is read-only"))
    })?;
    ensure!(!store.is_writable(volume)? && fs::read(store.servers[a].file(volume, "dat"))? == marked);
    Ok(())
}

/// Scenario: Objects are written to a volume server with `--fsync-interval`. Its agent syncs data and index each time, and no unchanged file.
#[test]
fn the_agent_syncs_the_writes_of_its_volume_server() -> Result<()> {
    let (mut store, volume, [a, b]) = with_a_volume()?;
    store.kill(a)?;
    let trace = store.servers[a].dir.with_extension("trace");
    let (file, agent) = (trace.display().to_string(), binary()?.display().to_string());
    // The trace ends where the server begins.
    let strace = [
        "strace",
        "-D",
        "-f",
        "-b",
        "execve",
        "-y",
        "-e",
        "trace=fdatasync",
        "-o",
        &file,
    ];
    let wrapper = strace
        .into_iter()
        .chain([&agent, "storage", "serve", "--fsync-interval=1", "--"]);
    store.servers[a].wrapper = wrapper.map(str::to_owned).collect();
    store.start(a)?;
    let syncs = |extension: &str| {
        let calls = fs::read_to_string(&trace)?;
        anyhow::Ok(calls.matches(&format!("/b_{volume}.{extension}>")).count())
    };
    until("the first sync", || Ok(syncs("vif")? > 0))?;
    let (data, index) = (syncs("dat")?, syncs("idx")?);
    store.put(volume, &[4], SMALL, &[a, b])?;
    until("the next one", || Ok(syncs("dat")? > data && syncs("idx")? > index))?;
    let index = syncs("idx")?;
    // Size and time of one write may be seen in two rounds.
    stays("no further sync", WATCHED, || Ok(syncs("idx")? <= index + 1))
}
