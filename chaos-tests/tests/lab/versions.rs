//! Two versions of Quorate in one tier: this build, and one that stands for the next (feature `next`).

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use quorate_chaos::checkers::{lost_writes, stored_ids};
use quorate_chaos::workloads::SetWorkload;
use tokio::task::JoinSet;

use super::upgrade::{Sidecar, prepare, stay};
use super::{Alone, RECOVERY};

/// Writes between two steps.
const STEP: u64 = 50;
/// Of each kind.
const CLIENTS: u64 = 2;

/// What is upgraded together.
#[derive(Debug, Clone, Copy)]
enum Part {
    Supervisors,
    Agents,
    Routers,
}

use Part::{Agents, Routers, Supervisors};

const ORDERS: [[Part; 3]; 6] = [
    [Supervisors, Agents, Routers],
    [Supervisors, Routers, Agents],
    [Agents, Supervisors, Routers],
    [Agents, Routers, Supervisors],
    [Routers, Supervisors, Agents],
    [Routers, Agents, Supervisors],
];

struct Tier {
    alone: Alone,
    /// The newest is the one that serves.
    sidecars: Vec<Sidecar>,
    /// What they write names the server that wrote it, so that it cannot be repeated on another one: they may meet errors.
    workload: SetWorkload,
    /// Ordinary clients, which must not.
    clients: JoinSet<mysql_async::Result<u64>>,
    stop: Arc<AtomicBool>,
}

impl Tier {
    async fn up() -> Self {
        let alone = Alone::up(&[]);
        let options = alone.options();
        SetWorkload::prepare(&options).await.unwrap();
        fs::create_dir(alone.lab.dir().join("programs")).unwrap();
        prepare(&options).await.unwrap();
        let (stop, mut clients) = (Arc::new(AtomicBool::new(false)), JoinSet::new());
        for id in 0..CLIENTS {
            clients.spawn(stay(options.clone(), id, stop.clone(), Arc::default()));
        }
        Self {
            clients,
            stop,
            workload: SetWorkload::start(&options, CLIENTS, 1),
            alone,
            sidecars: Vec::new(),
        }
    }

    /// Runs one process with another program from now on; none is the lab's own.
    async fn run(&self, id: &str, program: Option<&Path>) {
        let lab = &self.alone.lab;
        let place = lab.dir().join("programs").join(id);
        if place.exists() {
            fs::remove_file(&place).unwrap();
        }
        if let Some(program) = program {
            symlink(program, &place).unwrap();
        }
        lab.must(&["lab", "restart", id]).unwrap();
        lab.wait_healthy(RECOVERY).unwrap();
        self.workload.wait_for(STEP, RECOVERY).await.unwrap();
    }

    async fn roll(&mut self, part: Part, program: Option<&Path>) {
        let ids = match part {
            Supervisors => ["s1", "s2", "s3"],
            Agents => ["m1", "m2", "m3"],
            Routers => {
                let conf = self.alone.lab.dir().join("conf/r1.yaml");
                let program = program.unwrap_or_else(|| self.alone.lab.binary());
                self.sidecars.push(Sidecar::start(program, &conf));
                return self.workload.wait_for(STEP, RECOVERY).await.unwrap();
            }
        };
        for id in ids {
            self.run(id, program).await;
        }
    }
}

/// Scenario: Quorate is upgraded under load, its components in any order, and back again; then for good, and one older
/// supervisor returns.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a second build: `make test-upgrade` makes it and runs this"]
async fn versions_meet_in_any_order_and_part_again() {
    let next = PathBuf::from(std::env::var_os("QUORATE_NEXT").unwrap());
    let mut tier = Tier::up().await;
    for order in ORDERS {
        for part in order {
            tier.roll(part, Some(&next)).await;
        }
        for part in order.into_iter().rev() {
            tier.roll(part, None).await;
        }
    }

    tier.alone.raise_the_format_soon();
    for part in ORDERS[0] {
        tier.roll(part, Some(&next)).await;
    }
    let lab = &tier.alone.lab;
    lab.await_output(&["events"], "write format 5 now", RECOVERY).unwrap();
    tier.workload.wait_for(STEP, RECOVERY).await.unwrap();

    // It votes, applies no entry that it does not understand, and reports this. The others do not wait for it.
    fs::remove_file(lab.dir().join("programs/s3")).unwrap();
    lab.must(&["lab", "restart", "s3"]).unwrap();
    lab.must(&["switchover", "--why", "something for the log"]).unwrap();
    lab.await_output(&["doctor"], "s3 is of an older version", RECOVERY)
        .unwrap();
    lab.wait_healthy(RECOVERY).unwrap();
    tier.run("s3", Some(&next)).await;

    let options = tier.alone.options();
    let history = tier.workload.finish().await.unwrap();
    let loss = lost_writes(&history, &stored_ids(&options).await.unwrap());
    assert!(loss.lost.is_empty() && loss.phantoms.is_empty(), "{loss:?}");
    tier.stop.store(true, Ordering::Relaxed);
    while let Some(client) = tier.clients.join_next().await {
        // An error is an error, and so is a write that its own session does not see.
        assert!(client.unwrap().unwrap() > 0);
    }
}
