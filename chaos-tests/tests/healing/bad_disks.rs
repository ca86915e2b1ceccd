//! A master's disk is slow or hangs, while clients write. The master and its replica have linked agents.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use quorate_api::tls::Role;
use quorate_chaos::agent::LinkedAgent;
use quorate_chaos::redis::{Cluster, Layout, Server, Writer, persisted};
use quorate_chaos::wait::until;
use quorate_testkit::{FaultyDisk, enter_mount_namespace};

use crate::{promoted, up};

/// After a failover, `cluster.replica()` is the master and has the faulty disk. `cluster.master()` replicates from it.
struct Site {
    cluster: Cluster,
    disk: FaultyDisk,
}

impl Site {
    fn up(node_timeout_ms: u32) -> Result<Self> {
        enter_mount_namespace()?;
        let mut cluster = up(&Layout {
            agents: true,
            node_timeout_ms,
            ..Layout::of(6)
        })?;
        let server = cluster.replica_mut();
        server.kill()?;
        let mut disk = FaultyDisk::create(&server.folder.with_file_name("disk"))?;
        disk.hold(&server.folder)?;
        let mut site = Self { cluster, disk };
        let cluster = &mut site.cluster;
        start_linked(cluster.replica_mut(), "c3")?;
        cluster.heals()?;
        persisted(&cluster.replica().address())?;
        cluster.replica().call("CLUSTER FAILOVER")?;
        promoted(cluster.replica())?;
        cluster.heals()?;
        cluster.master_mut().kill()?;
        start_linked(cluster.master_mut(), "c0")?;
        cluster.heals()?;
        until("an eligible replica", || {
            Ok(cluster.master().info("slave_priority")? == "100")
        })?;
        Ok(site)
    }

    /// Injects the fault under writes, and checks the finding, the move and the data.
    fn survives(&self, fault: impl Fn(&FaultyDisk)) -> Result<()> {
        let Self { cluster, disk } = self;
        let writer = Writer::start(&cluster.control.router)?;
        // After a full synchronization, Redis can hold back the stream for a second, while the link is already up.
        Cluster::replicated(cluster.replica())?;
        fault(disk);
        let finding = cluster.finds("disk.stalled")?;
        let directory = cluster.replica().folder.display().to_string();
        ensure!(
            finding.contains("on host host-of-c3") && finding.contains(&directory),
            "{finding}"
        );
        promoted(cluster.master())?;
        writer.lost_nothing()?;
        disk.heal();
        cluster.heals()?;
        ensure!(cluster.master().leads()?, "the slots went back");
        Ok(())
    }
}

/// The disk cannot be unmounted while the server uses it.
impl Drop for Site {
    fn drop(&mut self) {
        self.disk.heal();
        let _reported_by_the_unmount = self.cluster.replica_mut().kill();
    }
}

fn start_linked(server: &mut Server, node: &str) -> Result<()> {
    let agent = LinkedAgent::new(server.folder.parent().context("no folder")?, Role::Redis, "cache", node)?;
    server.agent_arguments.clone_from(&agent.arguments);
    server.start()?;
    agent.shows("/metrics", "quorate_agent_supervisors_linked 3")
}

/// The master blocks in each `fdatasync`, so it misses the polls but is never flagged as failed.
///
/// Scenario: The disk of a Redis master with `appendfsync always` takes seconds for a flush. `status` names the host and
/// the directory, the master hands over, and no write fails or is lost.
#[test]
fn a_master_that_waits_for_a_slow_disk_hands_over() -> Result<()> {
    let site = Site::up(Layout::of(6).node_timeout_ms)?;
    site.cluster.replica().call("CONFIG SET appendfsync always")?;
    site.survives(|disk| disk.delay_flushes(Duration::from_millis(1500)))
}

/// Scenario: The disk of a Redis master with `appendfsync everysec` hangs. `status` names the host and the directory, the
/// replica takes over, and no write fails or is lost.
#[test]
fn a_master_whose_disk_hangs_is_replaced() -> Result<()> {
    Site::up(5000)?.survives(FaultyDisk::hang)
}

/// Scenario: A Redis master with `appendfsync always` blocks on a hung disk, and cannot hand over. Its agent still
/// reports the disk, the replica takes over after the node timeout, and no write fails or is lost.
#[test]
fn a_master_that_blocks_on_a_hung_disk_is_replaced() -> Result<()> {
    let site = Site::up(5000)?;
    site.cluster.replica().call("CONFIG SET appendfsync always")?;
    site.survives(FaultyDisk::hang)
}
