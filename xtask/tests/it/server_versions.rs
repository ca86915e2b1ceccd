//! `setup.sh` on distributions whose MariaDB, Redis, glibc or toolchains are too old.

use std::fs;

use crate::machine::Machine;

/// Has Rust and no server. `sudo` only records its arguments, and apt knows no package until it is updated.
fn offering(mariadb: &str, redis: &str) -> Machine {
    let machine = Machine::new();
    for name in ["bin/cargo", "bin/cc", "bin/apt-get", "install-weed.sh"] {
        machine.mock(name, "");
    }
    machine.mock("bin/rustc", "echo rustc 1.999.0");
    machine.mock("bin/id", "echo 1000");
    machine.mock("bin/sudo", r#"echo "$*" >>"$HOME/sudo"; [ "$1" != tee ] || cat"#);
    let policy = format!(
        r#"grep -q update "$HOME/sudo" || exit 0
        case $2 in mariadb-*) version='{mariadb}' ;; *) version='{redis}' ;; esac
        printf '%s:\n  Installed: (none)\n  Candidate: %s\n' "$2" "$version""#
    );
    machine.mock("bin/apt-cache", &policy);
    // The script adds system directories to PATH, where the real servers and micromamba are.
    let script = machine.read("setup.sh");
    machine.mock("setup.sh", r#"exec bash "$HOME/confined.sh" "$@""#);
    let confined = script.replace(":/usr/sbin:/usr/local/sbin:/usr/local/bin", "");
    assert_ne!(confined, script);
    fs::write(machine.path("confined.sh"), confined).unwrap();
    machine
}

fn install_mariadb(machine: &Machine, version: &str) {
    for name in ["mariadbd", "mariadb", "mariadb-install-db", "mariadb-backup"] {
        machine.mock(&format!("bin/{name}"), &format!("echo {name} Ver {version}-MariaDB"));
    }
}

/// The oldest toolchains that `--dev` accepts.
pub(crate) fn install_toolchains(machine: &Machine) {
    for (name, version) in [
        ("cc", "16.1.0"),
        ("python3", "Python 3.15.0"),
        ("go", "go version go1.27.0 linux/amd64"),
        ("node", "v26.0.0"),
        ("npm", "11.0.0"),
        ("javac", "javac 25"),
        ("java", "openjdk 25 2025-09-16"),
        ("mvn", "Apache Maven 3.10.0"),
    ] {
        machine.mock(&format!("bin/{name}"), &format!("echo {version}"));
    }
}

#[test]
fn rust_versions_are_compared_as_numbers() {
    let machine = offering("(none)", "(none)");
    machine.mock("bin/getconf", "echo glibc 2.36");
    for (version, code) in [("1.99.0", 1), ("1.100.0", 0), ("1.100.1", 0), ("1.101.0-nightly", 0)] {
        machine.mock("bin/rustc", &format!("echo rustc {version}"));
        let output = machine.assert_run("setup.sh --bundle", code, &[]);
        assert_eq!(output.contains("too old"), code == 1, "{output}");
    }
}

#[test]
fn old_or_missing_toolchains_stop_the_tests_but_not_the_demo() {
    let machine = offering("1:10.11.9", "5:7.0.15");
    install_toolchains(&machine);
    machine.mock("bin/cc", "echo 12.2.0");
    machine.mock("bin/python3", "echo Python 3.9.2");
    machine.mock("bin/go", "echo go version go1.19.8 linux/amd64");
    machine.mock("bin/mvn", "echo Apache Maven 3.9.16");
    fs::remove_file(machine.path("bin/node")).unwrap();
    let expected = [
        "GCC 16 or later: cc is 12.2.0",
        "or later: python3 is 3.9.2",
        "Go 1.27 or later: go is 1.19.8",
        "Node.js 26 or later: node is missing",
        "Maven 3.10 or later: mvn is 3.9.16",
    ];
    let output = machine.assert_run("setup.sh --dev", 1, &expected);
    assert!(!output.contains("Java"), "{output}");
    assert_eq!(machine.read("sudo"), "");

    machine.assert_run("setup.sh", 0, &[]);
}

#[test]
fn old_candidates_are_refused_before_anything_is_installed() {
    for (mariadb, redis, expected) in [
        ("1:10.3.39-0ubuntu0.20.04.2", "5:5.0.7-2", "MariaDB 10.3.39"),
        ("1:10.6.22-0ubuntu0.22.04.1", "5:6.0.16-1ubuntu1", "Redis 6.0.16"),
        ("(none)", "(none)", "MariaDB in no version"),
    ] {
        let machine = offering(mariadb, redis);
        machine.assert_run("setup.sh", 1, &[expected, "mariadb.org", "micromamba"]);
        assert_eq!(machine.read("sudo"), "apt-get update -q\n");
    }
}

#[test]
fn apt_installs_recent_servers_but_upgrades_none() {
    let machine = offering("1:10.11.9+maria~ubu2204", "5:7.0.15-1~deb12u1");
    machine.assert_run("setup.sh", 0, &[]);
    let calls = machine.read("sudo");
    assert!(
        calls.contains("mariadb-server mariadb-backup redis-server\n"),
        "{calls}"
    );

    install_mariadb(&machine, "10.6.22");
    machine.assert_run("setup.sh", 1, &["mariadbd 10.6.22 is too old", "mariadb.org"]);
    assert_eq!(machine.read("sudo"), calls + "apt-get update -q\n");
}

#[test]
fn an_old_redis_is_shadowed_by_one_from_conda_forge() {
    for installed in [false, true] {
        let machine = offering("(none)", "5:6.0.16-1ubuntu1");
        install_mariadb(&machine, "10.11.9");
        if installed {
            machine.mock("bin/redis-server", "echo Redis server v=6.0.16");
            machine.mock("bin/redis-cli", "");
        }
        machine.mock("redis", "echo Redis server v=7.2.11");
        // micromamba create --yes --quiet --prefix PREFIX
        let create = r#"mkdir -p "$5/bin" && for name in server cli; do cp "$HOME/redis" "$5/bin/redis-$name"; done"#;
        machine.mock("bin/micromamba", create);
        machine.assert_run("setup.sh", 0, &["redis-server 7.2.11"]);
        machine.assert_run(".cache/quorate-tools/bin/redis-server", 0, &["7.2.11"]);
        machine.mock("bin/micromamba", "exit 1");
        machine.assert_run("setup.sh", 0, &[]);
        assert!(!machine.read("sudo").contains("install"));
    }
}

#[test]
fn the_bundle_needs_a_compiler_and_a_recent_glibc_but_no_server() {
    let machine = offering("(none)", "(none)");
    fs::remove_file(machine.path("bin/cc")).unwrap();
    machine.mock("bin/getconf", "echo glibc 2.31");
    machine.assert_run("setup.sh --bundle", 1, &["glibc 2.31 is too old"]);
    assert_eq!(machine.read("sudo"), "");

    machine.mock("bin/getconf", "echo glibc 2.34");
    machine.assert_run("setup.sh --bundle", 0, &["installing gcc libc6-dev ("]);
    let calls = machine.read("sudo");
    assert!(!calls.contains("mariadb") && !calls.contains("redis"), "{calls}");
}
