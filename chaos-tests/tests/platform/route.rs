//! Runs the scenarios in `chaos-tests/inference`, which are Python because NVIDIA's client is.

use std::path::Path;
use std::process::Command;

use quorate_chaos::lab::binary;

use crate::harness::Platform;

fn run(script: &str, scenario: &str, lab: Option<&Path>) {
    let python = std::env::home_dir().unwrap().join(".cache/quorate-triton/bin/python");
    let mut command = Command::new("timeout");
    // Tests run in their package's directory.
    command
        .arg("10m")
        .arg(python)
        .arg("-B")
        .arg(Path::new("inference").join(script))
        .arg(scenario)
        .args(lab);
    let status = command
        .env("QUORATE", binary().unwrap())
        .env("no_proxy", "127.0.0.1")
        .status()
        .unwrap();
    assert!(status.success(), "{scenario}: {status}");
}

fn alone(scenario: &str) {
    run("route.py", scenario, None);
}

fn in_a_lab(scenario: &str) {
    let platform = Platform::up(&["--triton", "2", "--mariadb", "2", "--restart-delay", "never"], &[]);
    run("rollouts.py", scenario, Some(platform.lab.dir()));
}

macro_rules! scenarios {
    ($run:ident: $($name:ident),+ $(,)?) => {$(
        #[test]
        fn $name() {
            $run(stringify!($name));
        }
    )+};
}

scenarios!(alone:
    calls_return_what_triton_returns,
    calls_are_balanced_and_sequences_stay,
    a_crashing_or_unrepeatable_call_reaches_one_pod,
    overload_and_restarts_fail_no_call,
);

scenarios!(in_a_lab:
    a_frozen_triton_fails_no_call,
    a_dead_worker_is_reloaded,
    a_version_that_breaks_a_caller_is_rolled_back,
    a_load_that_hangs_blocks_no_model,
    no_call_sees_a_mixture_of_a_group,
    an_oversized_model_is_recreated_and_sequences_end_first,
);
