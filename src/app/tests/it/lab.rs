//! The lab: refusals, and its whole lifecycle with real servers.

use std::fs;
use std::io::{self, BufRead as _, BufReader};
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command as Process, Stdio};
use std::thread;
use std::time::Duration;

use serde_json::Value;

use crate::{run, text};

/// A lab that is down and gone at the end of the test, however it ends.
pub(crate) struct Lab {
    dir: tempfile::TempDir,
}

impl Lab {
    pub(crate) fn new() -> Self {
        Self {
            dir: quorate_testkit::scratch().unwrap(),
        }
    }

    pub(crate) fn path(&self) -> PathBuf {
        self.dir.path().join("lab")
    }

    pub(crate) fn lab(&self, args: &[&str]) -> (i32, String, String) {
        let path = self.path();
        let mut all = vec!["--lab", text(&path), "lab"];
        all.extend_from_slice(args);
        run(&all)
    }

    pub(crate) fn inventory(&self) -> Value {
        serde_json::from_slice(&fs::read(self.path().join("lab.json")).unwrap()).unwrap()
    }

    pub(crate) fn status(&self) -> Value {
        let path = self.path();
        let (_, out, _) = run(&["--lab", text(&path), "status", "--json"]);
        serde_json::from_str(&out).unwrap_or_default()
    }

    /// Waits until the cluster's status satisfies `reached`, and returns that status.
    pub(crate) fn wait(&self, what: &str, reached: impl Fn(&Value) -> bool) -> Value {
        let mut last = Value::Null;
        for _ in 0..600 {
            last = self.status()["clusters"][0].clone();
            if reached(&last) {
                return last;
            }
            thread::sleep(Duration::from_millis(100));
        }
        panic!("{what} was not reached: {last:#}");
    }
}

impl Drop for Lab {
    fn drop(&mut self) {
        let (code, out, err) = self.lab(&["down"]);
        assert!(code == 0 || thread::panicking(), "{out}{err}");
    }
}

pub(crate) fn is_healthy(cluster: &Value) -> bool {
    cluster["phase"] == "open"
        && cluster["nodes"]
            .as_array()
            .is_some_and(|nodes| nodes.iter().all(|node| node["state"] == "healthy"))
}

fn processes_of(dir: &Path) -> String {
    let output = Process::new("pgrep").args(["-af", text(dir)]).output().unwrap();
    String::from_utf8_lossy(&output.stdout)
        .lines()
        .filter(|line| line.contains("quorate ") || line.contains("mariadbd"))
        .filter(|line| !line.contains("pgrep"))
        .collect::<Vec<_>>()
        .join("\n")
}

#[test]
fn a_port_in_use_is_named() {
    let lab = Lab::new();
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = taken.local_addr().unwrap().port();
    let (code, _, err) = lab.lab(&["up", "--detach", "--base-port", &port.to_string()]);
    assert_eq!(code, 1, "{err}");
    assert!(
        err.contains(&format!("port {port}")) && err.contains("--base-port"),
        "{err}"
    );
    assert!(!lab.path().join("lab.json").exists());
}

#[test]
fn a_folder_with_other_files_is_left_alone() {
    let lab = Lab::new();
    fs::create_dir(lab.path()).unwrap();
    fs::write(lab.path().join("thesis.tex"), "").unwrap();
    let (code, _, err) = lab.lab(&["up", "--detach"]);
    assert_eq!(code, 2, "{err}");
    assert!(err.contains("--dir"), "{err}");
    let (code, _, err) = lab.lab(&["down", "--purge"]);
    assert_eq!(code, 2, "{err}");
    assert_eq!(fs::read_dir(lab.path()).unwrap().count(), 1);
}

#[test]
fn a_lab_that_is_not_up_names_the_start_command() {
    let lab = Lab::new();
    for args in [&["status"][..], &["kill", "m1"], &["restart", "s1"]] {
        let (code, _, err) = lab.lab(args);
        assert_eq!(code, 2, "{err}");
        assert!(err.contains("quorate lab up"), "{err}");
    }
}

#[test]
fn a_lab_starts_survives_a_kill_and_leaves_nothing_behind() {
    let lab = Lab::new();
    let (open, tie) = io::pipe().unwrap();
    let mut command = Process::new(crate::program());
    command.args([
        "lab",
        "up",
        "--detach",
        "--tied",
        "--timeout",
        "180",
        "--dir",
        text(&lab.path()),
    ]);
    let up = command.stdin(open).output().unwrap();
    drop(command);
    assert!(up.status.success(), "{}", String::from_utf8_lossy(&up.stderr));
    let inventory = lab.inventory();
    let mode = fs::metadata(lab.path().join("lab.json")).unwrap().permissions().mode() & 0o777;
    assert_eq!(mode, 0o600);
    let runner = rustix::process::Pid::from_raw(inventory["runner_pid"].as_i64().unwrap().try_into().unwrap());
    assert_eq!(rustix::process::getsid(runner).ok(), runner, "the runner's session");
    for (list, count) in [("supervisors", 3), ("mariadb", 3), ("routers", 1)] {
        assert_eq!(inventory[list].as_array().unwrap().len(), count, "{inventory:#}");
    }
    let (code, _, err) = lab.lab(&["up", "--detach"]);
    assert_eq!(code, 2, "a second start in the same folder: {err}");

    let before = lab.wait("a healthy tier", is_healthy);
    let old = before["primary"].as_str().unwrap().to_owned();
    let (code, _, err) = lab.lab(&["kill", &old]);
    assert_eq!(code, 0, "{err}");
    let after = lab.wait("a later epoch with every node healthy", |cluster| {
        is_healthy(cluster) && cluster["epoch"].as_u64() > before["epoch"].as_u64()
    });
    assert_ne!(after["primary"], Value::from(old), "{after:#}");

    let (code, _, err) = lab.lab(&["restart", "r1"]);
    assert_eq!(code, 0, "{err}");
    // Closing the pipe simulates any kind of exit of the starting process.
    drop(tie);
    let gone = (0..300).any(|_| {
        thread::sleep(Duration::from_millis(100));
        processes_of(&lab.path()).is_empty()
    });
    assert!(gone, "{}", processes_of(&lab.path()));
    assert!(!lab.path().join("lab.json").exists());
    let (code, _, err) = lab.lab(&["down"]);
    assert_eq!(code, 0, "{err}");
    let (code, _, err) = lab.lab(&["down", "--purge"]);
    assert_eq!(code, 0, "{err}");
    assert!(!lab.path().exists());
}

#[test]
fn a_lab_in_the_foreground_stays_until_it_is_interrupted() {
    let lab = Lab::new();
    let path = lab.path();
    let mut command = Process::new(crate::program());
    command.args(["lab", "up", "--timeout", "180", "--dir", text(&path)]);
    let mut up = command.stdout(Stdio::piped()).spawn().unwrap();
    // Its output ends with the table of running processes.
    let printed = BufReader::new(up.stdout.take().unwrap()).lines();
    assert!(printed.map_while(Result::ok).any(|line| line.starts_with('└')));
    lab.wait("a healthy tier", is_healthy);
    assert!(up.try_wait().unwrap().is_none(), "it ended by itself");
    let interrupt = ["-INT", &up.id().to_string()];
    assert!(Process::new("kill").args(interrupt).status().unwrap().success());
    assert!(up.wait().unwrap().success());
    assert_eq!(processes_of(&path), "");
}

/// The pids of a host's supervisors, routers, servers and agents.
fn pids_on(inventory: &Value, host: &str) -> Vec<u64> {
    let lists = ["supervisors", "mariadb", "redis", "routers"].map(|list| inventory[list].as_array().unwrap());
    let entries = lists.into_iter().flatten().filter(|it| it["host"] == host);
    let mut pids = Vec::from_iter(
        entries
            .flat_map(|it| [&it["pid"], &it["agent_pid"]])
            .filter_map(Value::as_u64),
    );
    pids.sort_unstable();
    pids
}

fn count_stopped(pids: &[u64]) -> usize {
    let states = pids
        .iter()
        .filter_map(|pid| fs::read_to_string(format!("/proc/{pid}/status")).ok());
    states.filter(|status| status.contains("State:\tT")).count()
}

/// Waits until all engines are healthy, and returns the status.
fn wait_all_healthy(lab: &Lab) -> Value {
    let mut status = Value::Null;
    for _ in 0..600 {
        status = lab.status();
        if status["overview"]["state"] == "healthy" && is_healthy(&status["clusters"][0]) {
            return status;
        }
        thread::sleep(Duration::from_millis(100));
    }
    panic!("the tier is not healthy: {status:#}");
}

/// Injects a fault into a host, and returns the pids that the command reports.
fn inject(lab: &Lab, verb: &str, host: &str) -> Vec<u64> {
    let (code, out, err) = lab.lab(&[verb, "--host", host, "--json"]);
    assert_eq!(code, 0, "{out}{err}");
    let outcome: Value = serde_json::from_str(&out).unwrap();
    let mut pids: Vec<u64> = serde_json::from_value(outcome["pids"].clone()).unwrap();
    pids.sort_unstable();
    pids
}

#[test]
fn a_fault_takes_either_a_process_or_a_host() {
    let lab = Lab::new();
    for args in ["freeze", "thaw m1 --host data1", "kill --agent --host data1"] {
        let (code, _, err) = lab.lab(&Vec::from_iter(args.split(' ')));
        assert!(code == 2 && err.contains("--host"), "{args}: {err}");
    }
}

#[test]
fn a_whole_host_is_frozen_thawed_and_killed() {
    let lab = Lab::new();
    let (code, out, err) = lab.lab(&["up", "--detach", "--redis", "9", "--timeout", "180"]);
    assert_eq!(code, 0, "{err}");
    assert!(
        out.lines()
            .any(|it| it.contains("data1") && it.contains("s1 m1 c1 c6 c8")),
        "{out}"
    );
    let status = wait_all_healthy(&lab);
    let members = status["redis"][0]["members"].as_array().unwrap();
    for shard in status["redis"][0]["shards"].as_array().unwrap() {
        let servers = shard["replicas"].as_array().unwrap().iter().chain([&shard["master"]]);
        let servers = servers.map(|address| members.iter().find(|it| it["address"] == *address).unwrap());
        let mut hosts = Vec::from_iter(servers.map(|it| it["host"].as_str().unwrap()));
        hosts.sort_unstable();
        assert_eq!(hosts, ["data1", "data2", "data3"], "{status:#}");
    }
    let (code, _, err) = lab.lab(&["kill", "--host", "data4"]);
    assert!(code == 2 && err.contains("app1, data1, data2, data3"), "{err}");

    let (inventory, primary) = (lab.inventory(), &status["clusters"][0]["primary"]);
    let node = inventory["mariadb"]
        .as_array()
        .unwrap()
        .iter()
        .find(|it| it["id"] == *primary);
    let host = node.unwrap()["host"].as_str().unwrap();
    let pids = pids_on(&inventory, host);
    let all = ["app1", "data1", "data2", "data3"]
        .map(|it| pids_on(&inventory, it))
        .concat();
    // A supervisor, and four servers with their agents.
    assert_eq!((pids.len(), inject(&lab, "freeze", host)), (9, pids.clone()));
    assert_eq!((count_stopped(&pids), count_stopped(&all)), (9, 9));
    lab.wait("a failover", |it| it["phase"] == "open" && it["primary"] != *primary);
    assert_eq!(inject(&lab, "thaw", host), pids);
    assert_eq!(count_stopped(&all), 0);
    wait_all_healthy(&lab);

    let inventory = lab.inventory();
    let (pids, router) = (pids_on(&inventory, host), pids_on(&inventory, "app1"));
    assert_eq!(inject(&lab, "kill", host), pids);
    lab.wait("the restart of the host", |_| {
        let restarted = pids_on(&lab.inventory(), host);
        restarted.len() == 9 && restarted.iter().all(|pid| !pids.contains(pid))
    });
    wait_all_healthy(&lab);
    assert_eq!(pids_on(&lab.inventory(), "app1"), router);
    assert_ne!(inject(&lab, "restart", "app1"), router);
}

/// A signal to a process of the lab, by its place in the inventory.
pub(crate) fn signal(inventory: &Value, list: &str, id: &str, signal: &str) {
    let process = inventory[list].as_array().unwrap().iter().find(|it| it["id"] == id);
    let pid = process.unwrap()["pid"].to_string();
    assert!(Process::new("kill").args([signal, &pid]).status().unwrap().success());
}
