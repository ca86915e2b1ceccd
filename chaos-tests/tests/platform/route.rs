//! Runs the scenarios in `chaos-tests/inference`, which are Python because NVIDIA's client is.

use std::env;
use std::path::Path;
use std::process::Command;
use std::sync::LazyLock;

use quorate_chaos::lab::binary;

use crate::harness::Platform;

/// A `PATH` that leads to Triton 2.36, which answers every failure with 400.
static OLD_TRITON: LazyLock<String> = LazyLock::new(|| {
    // Tests run in their package's directory.
    let status = Command::new("../scripts/install-triton.sh").arg("--old").status();
    assert!(status.unwrap().success(), "cannot install the old Triton");
    let folder = env::home_dir().unwrap().join(".cache/quorate-triton-old/bin");
    format!("{}:{}", folder.display(), env::var("PATH").unwrap())
});

type Environment<'a> = &'a [(&'a str, &'a str)];

fn run(script: &str, scenario: &str, lab: Option<&Path>, environment: Environment<'_>) {
    let python = env::home_dir().unwrap().join(".cache/quorate-triton/bin/python");
    let status = Command::new("timeout")
        .arg("15m")
        .arg(python)
        .arg("-B")
        .arg(Path::new("inference").join(script))
        .arg(scenario)
        .args(lab)
        .env("QUORATE", binary().unwrap())
        .env("no_proxy", "127.0.0.1")
        .envs(environment.iter().copied())
        .status()
        .unwrap();
    assert!(status.success(), "{scenario}: {status}");
}

fn route(scenario: &str, environment: Environment<'_>) {
    run("route.py", scenario, None, environment);
}

fn outcomes(scenario: &str, environment: Environment<'_>) {
    run("outcomes.py", scenario, None, environment);
}

fn rollouts(scenario: &str, environment: Environment<'_>) {
    let options = ["--triton", "2", "--mariadb", "2", "--restart-delay", "never"];
    let platform = Platform::up(&options, environment);
    run("rollouts.py", scenario, Some(platform.lab.dir()), environment);
}

fn verdicts(scenario: &str, environment: Environment<'_>) {
    let platform = Platform::up(&["--triton", "2", "--mariadb", "2", "--routers", "2"], environment);
    run("verdicts.py", scenario, Some(platform.lab.dir()), environment);
}

/// Each scenario is one test on the current Triton, and one on the old.
macro_rules! scenarios {
    ($($run:ident: [$($name:ident),+ $(,)?]),+ $(,)?) => {
        $($(
            #[test]
            fn $name() {
                $run(stringify!($name), &[]);
            }
        )+)+

        mod old_triton {$($(
            #[test]
            fn $name() {
                super::$run(stringify!($name), &[("PATH", &super::OLD_TRITON)]);
            }
        )+)+}
    };
}

scenarios!(
    route: [
        calls_return_what_triton_returns,
        calls_are_balanced_and_sequences_stay,
        a_crashing_or_unrepeatable_call_reaches_one_pod,
        overload_and_restarts_fail_no_call,
    ],
    outcomes: [
        a_failing_or_hanging_pod_is_avoided_and_proves_itself,
        errors_inside_streams_count,
        overload_and_bad_clients_eject_no_pod,
    ],
    rollouts: [
        a_frozen_triton_fails_no_call,
        a_dead_worker_is_reloaded,
        a_version_that_breaks_a_caller_is_rolled_back,
        a_load_that_hangs_blocks_no_model,
        no_call_sees_a_mixture_of_a_group,
        an_oversized_model_is_recreated_and_sequences_end_first,
    ],
    verdicts: [
        a_failing_pod_is_reloaded_and_restarted_only_if_that_does_not_help,
        a_hanging_model_is_reported_and_repaired,
        the_call_of_a_lone_client_leaves_a_pod_that_hangs,
        a_canary_is_judged_by_the_calls_of_its_ensemble,
        streaming_and_stateful_versions_are_judged,
        bad_requests_undo_no_rollback_and_no_good_version,
        an_overloaded_model_with_side_effects_gets_only_its_clients_calls,
        sequences_alternate_between_routers_during_a_rollout,
        a_canary_takes_its_share_until_it_is_promoted_or_ended,
    ],
);

#[test]
fn ten_minutes_of_overload_and_bad_clients_change_nothing() {
    verdicts("ten_minutes_of_overload_and_bad_clients_change_nothing", &[]);
}
