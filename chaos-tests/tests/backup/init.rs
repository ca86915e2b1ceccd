//! `quorate init` on hosts in namespaces. The steps are an operator's shell commands, in the scripts of `init/`.

use std::ffi::OsStr;
use std::path::Path;
use std::process::Command;

use quorate_chaos::clients::Clients;

const SOURCES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/backup/init");

/// Runs a script that begins with `hosts/machines.sh`. A relative `script` is one of `init/`.
fn run(script: &str, arguments: impl IntoIterator<Item = impl AsRef<OsStr>>) {
    quorate_testkit::require_root("create hosts as namespaces").unwrap();
    let work = quorate_testkit::scratch().unwrap();
    // The script is the first process of its PID namespace, so every server ends with it.
    let status = Command::new("unshare")
        .args(["--net", "--pid", "--fork", "--kill-child", "--mount-proc", "bash"])
        .arg(Path::new(SOURCES).join(script))
        .arg(quorate_chaos::lab::binary().unwrap())
        .arg(work.path())
        .args(arguments)
        .status()
        .unwrap();
    assert!(status.success(), "{script}: {status}");
}

/// Appends the command that runs `python/run.py` of `sources`. It has no time limit, because it ends with the script.
pub(crate) fn run_with_clients(script: &str, arguments: &[&str], sources: &str, name: &str) {
    let bounded = Clients::new(Path::new(sources), name).unwrap().python().unwrap();
    let python = bounded
        .get_args()
        .skip_while(|word| !Path::new(word).ends_with("python"));
    run(script, arguments.iter().map(OsStr::new).chain(python));
}

fn run_with_application(script: &str, arguments: &[&str]) {
    run_with_clients(script, arguments, SOURCES, "init");
}

/// Scenario: An operator generates a MariaDB tier with `quorate init` and installs it on three hosts. It accepts writes and
/// is backed up, and a host refuses the files of another host.
#[test]
fn generated_hosts_form_a_tier_with_backups() {
    run("hosts.sh", ["mariadb"]);
}

/// Scenario: Three generated hosts with all engines start beside old servers. They lose every disk, and the operator loses the
/// settings and secrets. The repository and the key restore the rows, keys, objects, passwords and `hosts.lock`.
#[test]
fn generated_hosts_with_all_engines_are_restored_from_the_repository() {
    run("hosts.sh", ["all"]);
}

/// Scenario: A generated site of three data hosts and an application host loses the host of the MariaDB primary under load.
/// All three engines accept writes again within 30 s, and keep every acknowledged write apart from Redis's last second.
/// The status names every server's host, reports the loss, and is healthy again after the host boots.
#[test]
fn a_generated_site_survives_the_loss_of_a_host() {
    run_with_application("host_loss.sh", &[]);
}

/// Scenario: A data host dies for good under load, and `quorate upgrade` replaces it by one with a new name and address. The
/// status forgets the old host, and the site survives the loss of another one with every acknowledged write.
#[test]
fn a_dead_host_is_replaced_under_a_new_name() {
    run_with_application("chores.sh", &["replace"]);
}

/// Scenario: Under load, a changed setting shows as a pending restart, and `quorate upgrade` applies it without a failed
/// request. A fourth data host is added, and the whole site is stopped and started. No acknowledged write is lost.
#[test]
fn a_site_is_reconfigured_and_enlarged_and_stopped() {
    run_with_application("chores.sh", &["grow"]);
}
