//! `quorate init` on three hosts in namespaces. The steps are an operator's shell commands, in `init/hosts.sh`.

use std::process::Command;

fn run(scope: &str) {
    quorate_testkit::require_root("create hosts as namespaces").unwrap();
    let work = quorate_testkit::scratch().unwrap();
    // The script is the first process of its PID namespace, so every server ends with it.
    let status = Command::new("unshare")
        .args(["--net", "--pid", "--fork", "--kill-child", "--mount-proc", "bash"])
        .arg(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/backup/init/hosts.sh"))
        .arg(quorate_chaos::lab::binary().unwrap())
        .arg(work.path())
        .arg(scope)
        .status()
        .unwrap();
    assert!(status.success(), "hosts.sh: {status}");
}

/// Scenario: An operator generates a MariaDB tier with `quorate init` and installs it on three hosts. It accepts writes and
/// is backed up, and a host refuses the files of another host.
#[test]
fn generated_hosts_form_a_tier_with_backups() {
    run("mariadb");
}

/// Scenario: Three generated hosts with all engines start beside old servers. They lose every disk, and the operator loses the
/// settings and secrets. The repository and the key restore the rows, keys, objects and passwords.
#[test]
fn generated_hosts_with_all_engines_are_restored_from_the_repository() {
    run("all");
}
