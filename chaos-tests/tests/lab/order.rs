//! Flushed first, then acknowledged: what a power cut would show if one machine could have one.

use std::process::{Child, Command, Stdio};
use std::time::Duration;

use quorate_chaos::checkers::{Rule, flushed_first};
use quorate_chaos::workloads::SetWorkload;
use rustix::process::{Pid, Signal, kill_process};

use super::{Alone, RECOVERY};

/// Writes that are watched.
const WRITES: u64 = 200;

/// `strace`, attached to a running process until it is stopped. `scripts/setup.sh --dev` installs it.
struct Trace {
    child: Child,
    file: std::path::PathBuf,
}

impl Trace {
    fn of(alone: &Alone, pid: i32) -> Self {
        let file = alone.lab.dir().join(format!("trace-{pid}"));
        let child = Command::new(quorate_testkit::program("strace", "strace").unwrap())
            .args(["-f", "-yy", "-s", "0", "-e"])
            .arg("trace=read,recvfrom,readv,write,writev,sendto,sendmsg,pwrite64,fsync,fdatasync")
            .arg("-o")
            .arg(&file)
            .args(["-p", &pid.to_string()])
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        Self { child, file }
    }

    fn finish(mut self) -> String {
        kill_process(Pid::from_child(&self.child), Signal::INT).unwrap();
        self.child.wait().unwrap();
        std::fs::read_to_string(&self.file).unwrap()
    }
}

/// Scenario: All machines lose power at once, right after a replica acknowledged a commit.
#[tokio::test(flavor = "multi_thread")]
async fn a_replica_flushes_relay_logs_and_promises_before_reporting_them() {
    let alone = Alone::up(&[]);
    SetWorkload::prepare(&alone.options()).await.unwrap();
    let info = alone.lab.info().unwrap();
    let primary = alone.primary();
    let replica = info.mariadb.iter().find(|node| node.id != primary).unwrap();
    let port = |address: &str| address.rsplit_once(':').unwrap().1.parse::<u16>().unwrap();
    let trace = Trace::of(&alone, replica.agent_pid.unwrap());
    // It attaches thread by thread.
    tokio::time::sleep(Duration::from_secs(1)).await;
    let workload = SetWorkload::start(&alone.options(), 4, 1);
    workload.wait_for(WRITES, RECOVERY).await.unwrap();
    workload.finish().await.unwrap();
    // Every node promises the next epoch.
    alone.lab.must(&["switchover", "--why", "test"]).unwrap();
    let trace = trace.finish();
    promises_are_flushed(&trace);
    let rule = Rule {
        // In a lab, the relay port follows the proxy port.
        receives_on: format!("TCP:[127.0.0.1:{}->", port(&replica.door) + 1),
        file: "/relay.0".to_owned(),
        acknowledges_on: format!("->127.0.0.1:{}]", port(&info.node(&primary).unwrap().door)),
    };
    let found = flushed_first(&trace, &rule);
    println!("{} acknowledgements after their flush", found.kept);
    assert!(found.kept > 20, "too little was seen: {rule:?}");
    assert_eq!(found.broken, Vec::<String>::new(), "acknowledged before it was flushed");
}

/// A separate test in the agent checks that it reports a promise only after the write has returned.
fn promises_are_flushed(trace: &str) {
    let calls = trace
        .lines()
        .filter(|line| line.contains("/quorate-agent.json>") && !line.contains(" resumed>"));
    // The agent reads the first copy of its state before it writes the second.
    let calls: Vec<&str> = calls.filter(|line| !line.contains(" read(")).collect();
    assert!(!calls.is_empty(), "no promise was seen");
    for pair in calls.chunks(2) {
        let in_order = pair[0].contains("pwrite64(") && pair.get(1).is_some_and(|next| next.contains("fdatasync("));
        assert!(in_order, "a promise was not flushed: {pair:?}");
    }
}
