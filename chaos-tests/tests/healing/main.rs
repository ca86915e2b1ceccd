//! Slot repair on real Redis servers. Each scenario has its own cluster, supervisors and router.
//!
//! ```text
//!   masters     a master dies, and the supervisors have faults too
//!   candidates  which replica may take over
//!   clocks      one server's clock is wrong
//!   policies    store and cache, where data is lost
//!   quorum      committed eligibility, pause, maintenance and jobs
//!   starts      a master restarts with less data than it had
//!   recovery    a master crashes with writes that only its AOF has
//!   stops       a master is stopped while its replica is not ready
//!   addresses   servers start under their agents after all others have moved
//!   members     addresses, forgotten nodes, placement
//!   slots       slots that are open, or claimed twice
//!   moves       slot migrations whose target fails
//!   capacity    the target of a slot migration lacks memory
//!   users       ACL users across restarts
//!   torn        clients write to keys that have moved ahead of their slot
//!   fencing     masters that must accept no writes, and those that accept none
//!   clients     which writes the router acknowledges meanwhile, and in which order
//!   handovers   the clients' view when a live master is replaced
//!   routes      the router cannot reach a master that the supervisors reach
//!   bad_disks   a master's disk is slow or hangs
//!   reads       which node serves their reads
//! ```
//! By default, servers have no agent and Redis's node timeout is longer than any wait, so only the supervisors can repair.
//! No test asserts a duration.

mod addresses;
mod agents;
mod bad_disks;
mod candidates;
mod capacity;
mod clients;
mod clocks;
mod fencing;
mod handovers;
mod masters;
mod members;
mod moves;
mod policies;
mod quorum;
mod reads;
mod recovery;
mod routes;
mod slots;
mod starts;
mod stops;
mod torn;
mod users;

use std::time::Duration;

use anyhow::{Result, ensure};
use quorate_chaos::lab::binary;
use quorate_chaos::redis::{Cluster, Layout, Server};
use quorate_chaos::setup::set_up_test;
use quorate_chaos::wait::{stays, until};

/// Keys with this tag belong to shard 0 at first, in this slot.
const TAG: &str = "{b}";
const SLOT: u16 = 3300;
/// How long a test watches to confirm that something does not happen. Supervisors act on an outage within half a
/// second.
const WATCHED: Duration = Duration::from_secs(3);

fn up(layout: &Layout) -> Result<Cluster> {
    set_up_test(|| Cluster::up(&binary()?, layout))
}

fn with_agents() -> Result<Cluster> {
    up(&Layout {
        agents: true,
        ..Layout::of(6)
    })
}

fn promoted(server: &Server) -> Result<()> {
    until("a takeover", || server.leads())
}

/// Closes a replica's replication link, and keeps it from reconnecting.
fn break_replication(replica: &Server) -> Result<()> {
    replica.call("CONFIG SET masteruser nobody masterauth wrong")?;
    replica.call("CLIENT KILL TYPE master").map(drop)
}

/// Writes a thousand keys to shard 0, and returns the command that counts them.
fn write_many(cluster: &Cluster) -> Result<String> {
    let keys: Vec<String> = (0..1000).map(|nth| format!("{TAG}many{nth}")).collect();
    cluster.call(&format!("MSET {} 1", keys.join(" 1 ")))?;
    Ok(format!("EXISTS {}", keys.join(" ")))
}

fn takeovers(cluster: &Cluster) -> Result<usize> {
    let steps = cluster.control.steps()?;
    Ok(steps.iter().filter(|step| step.contains("takes over")).count())
}

/// Waits until the output of `explain` contains `text`. A poll is not atomic, and may miss a node.
fn explains(cluster: &Cluster, text: &str) -> Result<()> {
    until(text, || {
        let output = cluster.control.output_of("explain")?;
        ensure!(output.contains(text), "{output}");
        Ok(true)
    })
}
