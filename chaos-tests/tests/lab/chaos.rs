//! A short run of `make chaos`: the same program, a few rounds, and the seed in `QUORATE_SEED` or a fixed one.

use std::process::Command;
use std::sync::PoisonError;

use super::{ONE_AT_A_TIME, binary};

/// Scenario: Anything of it at random, one after the other: crashes, freezes, power cuts, locks, restarts, two failures at once.
#[test]
fn random_faults_lose_nothing_and_heal_by_themselves() {
    let _turn = ONE_AT_A_TIME.lock().unwrap_or_else(PoisonError::into_inner);
    let json = tempfile::NamedTempFile::new().unwrap();
    // Its exit code says whether something was lost or a node needs a person. Times are printed and not judged.
    let status = Command::new(env!("CARGO_BIN_EXE_chaos"))
        // Full disks have a test of their own; the minutes that replicas need for a large update are not for each run.
        .args([
            "--rounds",
            "8",
            "--seed",
            &std::env::var("QUORATE_SEED").unwrap_or_else(|_| "41".to_owned()),
            "--without",
            "disk-full,update",
            "--binary",
        ])
        .arg(binary().unwrap())
        .arg("--json")
        .arg(json.path())
        .status()
        .unwrap();
    assert!(
        status.success(),
        "the lines above say which round failed and how to repeat it"
    );
}
