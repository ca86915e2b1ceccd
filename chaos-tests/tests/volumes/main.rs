//! Copies of volumes on real SeaweedFS servers. Each scenario has its own cluster.
//!
//! ```text
//!   absence   a server is briefly down, or hangs
//!   returns   it comes back with different objects than the other copies
//!   damage    torn, corrupt and read-only copies
//!   copying   a process dies during a repair, or holds the lock
//!   layout    placement, free space, shards, and volumes that share an id
//!   leftovers the remains of an interrupted repair
//!   space     many objects, and the files of unmounted copies
//!   read_errors  disks that fail reads, and the files that agents keep
//!   bad_disks disks that hang, are slow or refuse writes
//!   masters   volume ids, scripts and TLS
//!   policies  buckets that continue with fewer copies, or do not
//!   default_policy  S3 uploads while servers are down
//!   quorum    the replicated record, and operations through the API
//! ```
//! Servers have no agent, except in a `Site`. Initially `a` and `b` have the volume, and `c` and `d` do not. No test asserts a duration.

mod absence;
mod agents;
mod bad_disks;
mod chunks;
mod copying;
mod damage;
mod default_policy;
mod durability;
mod layout;
mod leftovers;
mod masters;
mod policies;
mod quorum;
mod read_errors;
mod returns;
mod site;
mod space;

use std::time::Duration;

use anyhow::{Result, ensure};
use quorate_chaos::lab::binary;
use quorate_chaos::seaweedfs::{Layout, Store, version_is};
use quorate_chaos::setup::set_up_test;
use quorate_chaos::wait::{stays, until};
use serde_json::json;

/// What every volume begins with, and the size of each.
const FIRST: [u64; 3] = [1, 2, 3];
const SMALL: usize = 9000;
/// How long a test watches to confirm that something does not happen. Supervisors poll every second.
const WATCHED: Duration = Duration::from_secs(4);

fn up(layout: &Layout<'_>) -> Result<Store> {
    set_up_test(|| Store::up(&binary()?, layout))
}

/// Servers in racks of their own, and a volume with two copies and [`FIRST`].
fn with_a_volume<const N: usize>() -> Result<(Store, u32, [usize; N])> {
    let store = up(&Layout::of(&[1, 2, 3, 4, 5][..N]))?;
    let (volume, servers) = store.volume::<N>("010")?;
    store.put(volume, &FIRST, SMALL, &servers[..2])?;
    Ok((store, volume, servers))
}

/// Waits until the output of `quorate storage` with these arguments contains `text`.
fn await_output(store: &Store, words: &str, text: &str) -> Result<()> {
    until(text, || {
        let printed = store.storage(words)?;
        ensure!(printed.contains(text), "{printed}");
        Ok(true)
    })
}

/// The output of a command that uses the supervisors' API. It may report findings, and must not fail otherwise.
fn operate(store: &Store, words: &str) -> Result<String> {
    let output = store.group()?.quorate(words)?;
    ensure!(matches!(output.status.code(), Some(0 | 5)), "{words}: {output:?}");
    Ok(String::from_utf8(output.stdout)?)
}

fn no_steps(store: &Store) -> Result<bool> {
    let steps = store.steps()?;
    ensure!(steps.is_empty(), "{steps:#?}");
    Ok(true)
}
