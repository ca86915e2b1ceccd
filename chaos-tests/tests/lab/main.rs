//! The promise on real servers: a lab of three supervisors, three `mariadbd` and a router, driven through the binary.
//!
//! Nothing here asserts a time; the figures are `make bench`'s. Labs run one after the other: two cores are not for two.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on stops")]

mod acks;
mod candidate;
mod certificates;
mod chaos;
mod clusters;
mod composition;
mod disks;
mod dns;
mod epochs;
mod events;
mod faults;
mod locks;
mod manual_changes;
mod memory;
mod mixed;
mod order;
mod outages;
mod proxies;
mod rebuild;
mod redis;
mod releases;
mod rewound;
mod supervisors;
mod upgrade;
mod versions;

use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use mysql_async::{Conn, OptsBuilder};
use quorate_chaos::checkers::{lost_writes, stored_ids};
use quorate_chaos::lab::{ClusterStatus, Lab, binary};
use quorate_chaos::nemesis;
use quorate_chaos::setup::set_up_test;
use quorate_chaos::workloads::SetWorkload;

/// Longest wait for the tier to be whole again; far above what it takes, since machines are shared.
const RECOVERY: Duration = Duration::from_secs(90);

const SUPERVISORS: [&str; 3] = ["s1", "s2", "s3"];

static ONE_AT_A_TIME: Mutex<()> = Mutex::new(());

/// A lab, and the right to be the only one.
struct Alone {
    lab: Lab,
    _turn: MutexGuard<'static, ()>,
}

impl Alone {
    fn up(arguments: &[&str]) -> Self {
        Self::start(|binary| Lab::up_with(binary, arguments))
    }

    /// With a small file system for each node, which takes root.
    fn up_on_own_disks() -> Self {
        Self::start(|binary| Lab::up_on_own_disks(binary, &[]))
    }

    fn start(up: impl Fn(&Path) -> anyhow::Result<Lab>) -> Self {
        let turn = ONE_AT_A_TIME.lock().unwrap_or_else(PoisonError::into_inner);
        let healthy = || {
            let lab = up(&binary()?)?;
            lab.wait_healthy(RECOVERY).map(|_| lab)
        };
        let lab = set_up_test(healthy).unwrap();
        Self { lab, _turn: turn }
    }

    /// Replaces a text in the configuration of each supervisor, from its next start on.
    fn configure_supervisors(&self, from: &str, to: &str) {
        for id in SUPERVISORS {
            let path = self.lab.dir().join(format!("conf/{id}.yaml"));
            let conf = std::fs::read_to_string(&path).unwrap();
            assert!(conf.contains(from), "no `{from}` in {conf}");
            std::fs::write(&path, conf.replace(from, to)).unwrap();
        }
    }

    fn raise_the_format_soon(&self) {
        self.configure_supervisors("upgrade_patience_s: 600", "upgrade_patience_s: 1");
    }

    fn options(&self) -> mysql_async::Opts {
        let info = self.lab.info().unwrap();
        SetWorkload::options(&info, &info.routers[0].rw).unwrap()
    }

    /// Connects without the agent's proxy, as a user on the node's host who may write to a read-only server.
    async fn bypass_proxy(&self, node: &str) -> Conn {
        let info = self.lab.info().unwrap();
        let admin = &info.accounts["admin"];
        let around = OptsBuilder::default()
            .socket(info.node(node).unwrap().socket.to_str())
            .user(Some(&admin.user))
            .pass(Some(&admin.password));
        Conn::new(around).await.unwrap()
    }

    /// Two writers, once their first writes are acknowledged.
    async fn load(&self) -> SetWorkload {
        SetWorkload::prepare(&self.options()).await.unwrap();
        let workload = SetWorkload::start(&self.options(), 2, 1);
        workload.wait_for(50, RECOVERY).await.unwrap();
        workload
    }

    /// Checks that further writes are acknowledged and that none is lost.
    async fn goes_on_without_loss(&self, workload: SetWorkload) {
        workload.wait_for(50, RECOVERY).await.unwrap();
        let history = workload.finish().await.unwrap();
        let loss = lost_writes(&history, &stored_ids(&self.options()).await.unwrap());
        assert!(loss.lost.is_empty(), "{loss:?}");
    }

    /// Kills the primary's server, and waits until the tier has recovered. The status still shows it as healthy just
    /// after the kill.
    fn loses_its_primary(&self) -> ClusterStatus {
        let before = self.lab.status().unwrap();
        nemesis::kill_server(&self.lab, before.primary.as_ref().unwrap()).unwrap();
        let healed = |status: &ClusterStatus| status.epoch > before.epoch && status.is_whole();
        self.lab
            .wait("a whole tier in a later epoch", RECOVERY, healed)
            .unwrap()
    }

    fn primary(&self) -> String {
        self.lab.status().unwrap().primary.unwrap()
    }
}
