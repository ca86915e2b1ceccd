//! Upgrade from a real release and rollback to it, under load on all three engines.

#![expect(clippy::print_stderr, reason = "progress of a test that takes minutes")]

mod load;

use std::fs;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};
use quorate_api::rest::StatusView;
use quorate_chaos::lab::{Lab, Server, binary, release};
use quorate_chaos::wait::until;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::upgrade::Sidecar;
use super::{Alone, RECOVERY, SUPERVISORS};
use load::{BUCKET, Load, RedisAck};

/// The lab starts the agent of a Redis or SeaweedFS server as `setpriv --pdeathsig KILL <its own binary> ENGINE serve`.
/// This wrapper comes first in its `PATH` and substitutes the binary that the link `quorate` beside it points to.
const SETPRIV: &str = r#"#!/bin/sh
if [ "$5" = serve ]; then
    shift 3
    set -- --pdeathsig KILL "$(readlink "${0%/*}/quorate")" "$@"
fi
PATH=${PATH#*:} exec setpriv "$@"
"#;

/// Commands whose `--json` output is compared between the two builds.
const REPORTS: [&[&str]; 8] = [
    &["status"],
    &["explain"],
    &["events"],
    &["epochs"],
    &["doctor"],
    &["redis", "check"],
    &["storage", "check"],
    &["storage", "policy"],
];

/// A lab that the release has created, with the release's configs.
struct Tier {
    load: Load,
    /// The last one accepts new connections.
    routers: Vec<Sidecar>,
    alone: Alone,
    wrapper: TempDir,
}

impl Tier {
    async fn up(release: &Path) -> Self {
        let wrapper = tempfile::tempdir().unwrap();
        let setpriv = wrapper.path().join("setpriv");
        fs::write(&setpriv, SETPRIV).unwrap();
        fs::set_permissions(&setpriv, fs::Permissions::from_mode(0o755)).unwrap();
        link(release, &wrapper.path().join("quorate"));
        let path = format!("{}:{}", wrapper.path().display(), std::env::var("PATH").unwrap());
        let engines = ["--redis", "6", "--seaweedfs", "4", "--timeout", "300"];
        let alone = Alone::start(|_| Lab::up_where(release, &engines, &[("PATH", &path)]));
        fs::create_dir(alone.lab.dir().join("programs")).unwrap();

        if alone.lab.must(&["--version"]).unwrap().contains("0.1.0") {
            reach_format_2(&alone);
        } else {
            alone.configure_supervisors("upgrade_patience_s: 600\n", "upgrade_patience_s: 3600\n");
        }
        wait_healthy(&alone.lab);
        Self {
            load: Load::start(alone.lab.info().unwrap()).await,
            routers: Vec::new(),
            alone,
            wrapper,
        }
    }

    async fn settle(&self) {
        self.load.progresses().await;
        wait_healthy(&self.alone.lab);
    }

    /// Restarts one component and verifies that it runs `program`.
    async fn restart(&self, id: &str, program: &Path) {
        let lab = &self.alone.lab;
        eprintln!("restarting {id} with {}", program.display());
        link(program, &lab.dir().join("programs").join(id));
        link(program, &self.wrapper.path().join("quorate"));
        lab.must(&["lab", "restart", id]).unwrap();
        let runs_program = || Ok(executable(lab, id)? == program);
        until(&format!("{id} running {}", program.display()), runs_program).unwrap();
        self.settle().await;
    }

    /// Followers first.
    async fn roll_supervisors(&self, program: &Path) {
        let (status, mut ids) = (self.alone.lab.status().unwrap(), SUPERVISORS);
        ids.sort_by_key(|id| status.leader() == Some(id));
        for id in ids {
            self.restart(id, program).await;
        }
    }

    async fn roll_router(&mut self, program: &Path) {
        let config = self.alone.lab.dir().join("conf/r1.yaml");
        let router = Sidecar::start(program, &config);
        router.has_taken_over(&config).await;
        self.routers.push(router);
        self.load.reconnect(RedisAck::Master).await;
    }

    /// MariaDB replicas, the MariaDB primary, Redis, then SeaweedFS from the masters to the gateways.
    async fn roll_agents(&self, program: &Path) {
        let (info, primary) = (self.alone.lab.info().unwrap(), self.alone.primary());
        let mut ids: Vec<String> = info.mariadb.into_iter().map(|node| node.id).collect();
        ids.sort_by_key(|id| *id == primary);
        ids.extend(servers(&self.alone.lab).unwrap().into_iter().map(|server| server.id));
        for id in ids {
            self.restart(&id, program).await;
        }
    }

    /// Kills the MariaDB primary, a Redis master and a volume server, one after the other.
    async fn fail_over_every_engine(&mut self) {
        self.load.reconnect(RedisAck::Replica).await;
        self.alone.loses_its_primary();
        self.settle().await;

        let lab = &self.alone.lab;
        let master = status(lab).unwrap().redis[0].shards[0].master.clone().unwrap();
        let servers = lab.info().unwrap().redis;
        let victim = servers.iter().find(|server| server.address == master).unwrap();
        lab.must(&["lab", "kill", &victim.id]).unwrap();
        until("a new Redis master", || {
            let shard = status(lab)?.redis.remove(0).shards.remove(0);
            Ok(shard.serves && shard.master.is_some_and(|new| new != master))
        })
        .unwrap();
        self.settle().await;

        lab.must(&["lab", "kill", "v1"]).unwrap();
        self.settle().await;
    }
}

/// Makes a new lab of 419b4bb8 write that release's newest log format, like a tier that has run for a while.
fn reach_format_2(alone: &Alone) {
    // That lab has no option for this. Under `balanced`, a busy machine leaves no leader to accept commands.
    alone.configure_supervisors("raft_profile: balanced", "raft_profile: tolerant");
    alone.raise_the_format_soon();
    for id in SUPERVISORS {
        alone.lab.must(&["lab", "restart", id]).unwrap();
    }
    alone.lab.await_output(&["events"], "write format", RECOVERY).unwrap();
    // The rollback window must not close on a slow machine.
    alone.configure_supervisors("upgrade_patience_s: 1\n", "upgrade_patience_s: 3600\n");
}

fn link(target: &Path, link: &Path) {
    let draft = link.with_extension("new");
    symlink(target, &draft).unwrap();
    fs::rename(draft, link).unwrap();
}

/// The servers of Redis and SeaweedFS.
fn servers(lab: &Lab) -> Result<Vec<Server>> {
    let info = lab.info()?;
    let store = info.seaweedfs.unwrap();
    Ok([info.redis, store.masters, store.volumes, store.filers, store.gateways].concat())
}

/// The binary of a supervisor, or of a server's agent.
fn executable(lab: &Lab, id: &str) -> Result<PathBuf> {
    let info = lab.info()?;
    let supervisors = info.supervisors.into_iter().map(|it| (it.id, it.pid));
    let nodes = info.mariadb.into_iter().map(|it| (it.id, it.agent_pid));
    let others = servers(lab)?.into_iter().map(|it| (it.id, it.agent_pid));
    let pid = supervisors.chain(nodes).chain(others).find(|(other, _)| other == id);
    let pid = pid.and_then(|(_, pid)| pid).context("not running")?;
    Ok(fs::read_link(format!("/proc/{pid}/exe"))?)
}

fn report(lab: &Lab, command: &[&str]) -> Result<Value> {
    Ok(serde_json::from_slice(
        &lab.run(&[&["--json"], command].concat())?.stdout,
    )?)
}

fn status(lab: &Lab) -> Result<StatusView> {
    Ok(serde_json::from_value(report(lab, &["status"])?)?)
}

/// Waits until all three engines can lose another server.
fn wait_healthy(lab: &Lab) {
    lab.wait_healthy(RECOVERY).unwrap();
    until("a healthy tier", || {
        let status = status(lab)?;
        let (redis, store) = (&status.redis[0], &status.seaweedfs[0]);
        let replicated = redis
            .shards
            .iter()
            .filter(|shard| shard.serves && shard.successor.is_some());
        ensure!(replicated.count() == 3, "{redis:?}");
        let answering = store.volume_servers.iter().filter(|server| server.is_responsive);
        ensure!(answering.count() == 4, "{store:?}");
        let servers = servers(lab)?;
        ensure!(servers.iter().all(|server| server.pid.is_some()), "{servers:?}");
        Ok(lab.status()?.followers().len() == 2)
    })
    .unwrap();
}

/// The policies as `lab`'s binary reports them: bucket, copies, minimum, grace period.
fn policies(lab: &Lab) -> Value {
    let report = report(lab, &["storage", "policy"]).unwrap();
    let summary = |it: &Value| json!([it["bucket"], it["copies"], it["minimum"], it["grace_s"]]);
    report.as_array().unwrap().iter().map(summary).collect()
}

/// Fails at the first field of `old` that `new` lacks. Values are not compared, because the tier is running.
fn has_fields(new: &Value, old: &Value, path: &str) -> Result<()> {
    for (name, field) in old.as_object().into_iter().flatten() {
        ensure!(new.get(name).is_some(), "{path}.{name} is missing");
        has_fields(&new[name], field, &format!("{path}.{name}"))?;
    }
    let elements = |value: &Value| value.as_array().cloned().unwrap_or_default();
    let mut pairs = elements(new).into_iter().zip(elements(old));
    pairs.try_for_each(|(new, old)| has_fields(&new, &old, &format!("{path}[]")))
}

/// The release and this build.
fn binaries() -> (PathBuf, PathBuf) {
    let release = release().unwrap();
    let current = fs::canonicalize(binary().unwrap()).unwrap();
    assert_ne!(release, current);
    (release, current)
}

/// Scenario: A tier with all three engines is upgraded from a release under load and rolled back, with failovers after each.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the binary of a release in QUORATE_RELEASE: `make test-upgrade` builds it and runs this"]
async fn upgrade_and_rollback_lose_no_acknowledged_write() {
    let (release, current) = binaries();
    let mut tier = Tier::up(&release).await;
    let dir = tier.alone.lab.dir();
    let (old_cli, new_cli) = (Lab::join(&release, dir), Lab::join(&current, dir));
    let policy = ["storage", "policy", BUCKET, "--copies", "3", "--grace", "300"];
    // The supervisors accept a policy only once they have read the existing ones from a filer.
    until("a policy", || old_cli.must(&policy).map(|_| true)).unwrap();

    tier.roll_supervisors(&current).await;
    tier.roll_router(&current).await;
    tier.roll_agents(&current).await;
    assert_eq!(policies(&new_cli), json!([[BUCKET, 3, 2, 300]]));
    for command in REPORTS {
        let name = command.join(" ");
        let compatible = || has_fields(&report(&new_cli, command)?, &report(&old_cli, command)?, &name).map(|()| true);
        until("the JSON fields of the release", compatible).unwrap();
    }
    // The release must be able to read what this build writes into the log and the policy file.
    new_cli.must(&["storage", "policy", "videos", "--copies", "2"]).unwrap();
    tier.fail_over_every_engine().await;

    tier.load.reconnect(RedisAck::Master).await;
    tier.roll_agents(&release).await;
    tier.roll_router(&release).await;
    tier.roll_supervisors(&release).await;
    tier.fail_over_every_engine().await;
    tier.load.assert_nothing_lost().await;

    // A supervisor of 0.2.0 lists no policies until it has read a filer, which can time out while the load saturates the machine.
    let mut listed = Value::Null;
    until("a list of policies", || {
        listed = policies(&old_cli);
        Ok(listed != json!([]))
    })
    .unwrap();
    assert_eq!(listed, json!([[BUCKET, 3, 2, 300], ["videos", 2, 1, null]]));
    // The new CLI works with the supervisors of the release.
    for command in REPORTS {
        report(&new_cli, command).unwrap();
    }
    for command in [&["pause"][..], &["resume"], &["cluster", "list"], &policy] {
        new_cli.must(command).unwrap();
    }
}

/// Scenario: A release's tier with storage policies is upgraded under load, and its rollback window closes. The supervisors import the
/// policies into Raft, and keep them when the policy file is deleted and all of them restart.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the binary of a release in QUORATE_RELEASE: `make test-upgrade` builds it and runs this"]
async fn storage_policies_survive_the_upgrade_to_format_3() {
    let (release, current) = binaries();
    let mut tier = Tier::up(&release).await;
    let dir = tier.alone.lab.dir();
    let (old_cli, new_cli) = (Lab::join(&release, dir), Lab::join(&current, dir));
    old_cli
        .must(&["storage", "policy", BUCKET, "--copies", "3", "--grace", "300"])
        .unwrap();
    old_cli.must(&["storage", "policy", "videos", "--copies", "2"]).unwrap();
    let mut expected = json!([[BUCKET, 3, 2, 300], ["videos", 2, 1, null]]);

    tier.alone
        .configure_supervisors("upgrade_patience_s: 3600\n", "upgrade_patience_s: 1\n");
    tier.roll_supervisors(&current).await;
    tier.roll_router(&current).await;
    // One agent of each engine. The others show that older agents work under the new format.
    for id in ["m3", "c1", "v1"] {
        tier.restart(id, &current).await;
    }
    new_cli.await_output(&["events"], "format 4", RECOVERY).unwrap();
    assert_eq!(policies(&new_cli), expected);
    new_cli
        .must(&[
            "storage",
            "policy",
            "weights",
            "--copies",
            "3",
            "--why",
            "after the upgrade",
        ])
        .unwrap();
    new_cli
        .await_output(&["events"], "after the upgrade", RECOVERY)
        .unwrap();
    expected.as_array_mut().unwrap().push(json!(["weights", 3, 2, null]));

    for id in SUPERVISORS {
        old_cli.must(&["lab", "freeze", id]).unwrap();
    }
    let filer = old_cli.info().unwrap().seaweedfs.unwrap().filers.remove(0).address;
    let deletion = reqwest::Client::new().delete(format!("http://{filer}/etc/quorate/storage-policy.json"));
    deletion.send().await.unwrap().error_for_status().unwrap();
    for id in SUPERVISORS {
        old_cli.must(&["lab", "kill", id]).unwrap();
    }
    tier.settle().await;
    assert_eq!(policies(&new_cli), expected);
    // The release's command reads the file.
    until("a restored policy file", || Ok(policies(&old_cli) == expected)).unwrap();
    tier.load.assert_nothing_lost().await;
}
