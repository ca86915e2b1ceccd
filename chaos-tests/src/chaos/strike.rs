//! Makes faults happen, as a user would: with signals, a MariaDB client and operator commands.

use std::net::Ipv4Addr;
use std::thread::sleep;
use std::time::Duration;

use anyhow::{Context as _, Result};

use super::api::{Api, within};
use super::draw::{Fault, Kind, Place, Step};
use super::sql::{self, Client, Way};
use super::watch::{wait, wait_whole};
use crate::lab::{self, ClusterStatus, Lab};
use crate::nemesis;

/// How long a step waits for a primary to aim at. After that it aims at who led last.
const AIM_MAX: Duration = Duration::from_secs(5);
/// Between a graceful restart and the next step that needs the node.
const BACK_MAX: Duration = Duration::from_secs(90);

/// How long the primary stays away after cancelled commits, if no replica can be promoted without it.
const PROMOTION_MAX: Duration = Duration::from_secs(20);

/// What a statement that others shall wait for is ahead of them.
const AHEAD: Duration = Duration::from_millis(200);

/// Something that lasts beyond its step and must be undone.
#[derive(Debug)]
struct Frozen {
    node: String,
    left: Duration,
}

/// Executes the steps, and returns when the last one is over.
///
/// # Errors
/// If a fault cannot be made; one that meets a part that is down already is none.
pub(super) fn strike(lab: &Lab, api: &Api, steps: &[Step], on_step: &mut dyn FnMut(String)) -> Result<()> {
    let mut frozen: Vec<Frozen> = Vec::new();
    for step in steps {
        pass(lab, &mut frozen, step.after)?;
        let aim = Aim::take(api)?;
        on_step(format!("{} ({aim})", step.fault));
        if let Fault::Freeze(place, span) = &step.fault {
            let node = aim.node(*place)?.to_owned();
            if nemesis::freeze(lab, &node).is_ok() {
                frozen.push(Frozen { node, left: *span });
            }
        } else {
            one(lab, &aim, &step.fault).with_context(|| step.fault.to_string())?;
        }
    }
    while let Some(longest) = frozen.iter().map(|it| it.left).max() {
        pass(lab, &mut frozen, longest)?;
    }
    Ok(())
}

/// Lets time go by, and thaws whom it is time for.
fn pass(lab: &Lab, frozen: &mut Vec<Frozen>, mut span: Duration) -> Result<()> {
    loop {
        let next = frozen.iter().map(|it| it.left).min().filter(|left| *left <= span);
        let passed = next.unwrap_or(span);
        sleep(passed);
        span = span.saturating_sub(passed);
        for it in frozen.iter_mut() {
            it.left = it.left.saturating_sub(passed);
        }
        for it in frozen.extract_if(.., |it| it.left.is_zero()) {
            // The server may have been killed by its agent's successor, or both by a later step.
            let _ = nemesis::thaw(lab, &it.node);
        }
        if next.is_none() {
            return Ok(());
        }
    }
}

/// Who is where when a step begins.
struct Aim {
    primary: String,
    replicas: Vec<String>,
}

impl Aim {
    fn take(api: &Api) -> Result<Self> {
        let nodes = api.lab.info()?.mariadb;
        let primary = within(AIM_MAX, || api.mariadb()?.primary.context("no primary"))
            .ok()
            .or_else(|| nodes.first().map(|node| node.id.clone()))
            .context("a lab without nodes")?;
        let replicas = nodes
            .into_iter()
            .map(|node| node.id)
            .filter(|id| *id != primary)
            .collect();
        Ok(Self { primary, replicas })
    }

    fn node(&self, place: Place) -> Result<&str> {
        match place {
            Place::Primary => Ok(&self.primary),
            Place::Replica(nth) => self
                .replicas
                .get(usize::from(nth))
                .map(String::as_str)
                .context("no such replica"),
        }
    }
}

impl std::fmt::Display for Aim {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "primary {}", self.primary)
    }
}

fn one(lab: &Lab, aim: &Aim, fault: &Fault) -> Result<()> {
    let primary = Way::Server(&aim.primary);
    match fault {
        Fault::KillServer(place) => kill(lab, aim.node(*place)?),
        Fault::KillAgent(place) => {
            // Down already, or still starting: as good as killed.
            let _ = nemesis::kill_agent(lab, aim.node(*place)?);
        }
        Fault::KillSupervisor(nth) => drop(nemesis::kill_supervisor(lab, &format!("s{nth}"))),
        Fault::Freeze(..) => {}
        Fault::PowerCut(place, nth) => {
            let node = aim.node(*place)?;
            kill(lab, node);
            let _ = nemesis::kill_agent(lab, node);
            let _ = nemesis::kill_supervisor(lab, &format!("s{nth}"));
        }
        Fault::FillDisk(place, span) => {
            let home = lab.dir().join("data").join(aim.node(*place)?);
            lab::fill(&home)?;
            sleep(*span);
            lab::free(&home)?;
        }
        Fault::ReadLock { held, behind } => read_lock(lab, primary, *held, *behind)?,
        Fault::BackupStage(span) => backup_stage(lab, primary, *span)?,
        Fault::KillAmidDefinitions(place, span) => {
            let definitions = Client::start(lab, Way::Rw, &definitions())?;
            sleep(*span);
            kill(lab, aim.node(*place)?);
            drop(definitions);
        }
        Fault::ReadMemoryTables(count) => read_memory_tables(lab, aim, *count)?,
        Fault::Reports(count) => {
            for _ in 0..*count {
                // A router that has lost its replicas may refuse it.
                Client::start(lab, Way::Ro, REPORT)?.wait()?;
            }
        }
        Fault::KillAmidTransaction(span) => {
            let rows = "INSERT INTO app.chaos_rows SELECT seq, 0 FROM app.seq_1_to_5000;";
            let text = format!("BEGIN; {rows} DO SLEEP({}); {rows} COMMIT", span.as_secs_f64() + 1.0);
            let transaction = Client::start(lab, Way::Rw, &text)?;
            sleep(*span);
            kill(lab, &aim.primary);
            transaction.wait()?;
        }
        Fault::KillAfterUpdate(rows) => {
            let text = format!(
                "INSERT INTO app.chaos_rows SELECT seq, 0 FROM app.seq_1_to_{rows}; UPDATE app.chaos_rows SET b = b + 1"
            );
            sql::must(lab, Way::Rw, &text)?;
            kill(lab, &aim.primary);
        }
        Fault::Restart(part) => drop(lab.run(&["lab", "restart", part])?),
        // Refused while a failover is in progress.
        Fault::Switchover => drop(lab.run(&["switchover", "--why", "chaos"])?),
        Fault::KillWhilePaused(place, span) => {
            lab.must(&["pause", "--why", "chaos"])?;
            kill(lab, aim.node(*place)?);
            sleep(*span);
            lab.must(&["resume", "--why", "chaos"])?;
        }
        Fault::StopDns => lab.dns()?.stop(),
        Fault::RestoreDns => restore_dns(lab)?,
        Fault::CancelCommits(times) => cancel_commits(lab, aim, *times)?,
    }
    Ok(())
}

fn restore_dns(lab: &Lab) -> Result<()> {
    let write = |()| sql::must(lab, Way::Rw, "INSERT INTO app.chaos_rows VALUES (0, 0)");
    let recovered = wait_whole(&Api::of(lab)?, BACK_MAX).and_then(write);
    lab.dns()?.answer(Ipv4Addr::LOCALHOST);
    recovered.context("no recovery without DNS")
}

/// `KILL QUERY` ends the semi-sync wait of the ledger's writers. A write that returns OK because of it exists only on the primary.
fn cancel_commits(lab: &Lab, aim: &Aim, times: u64) -> Result<()> {
    for replica in &aim.replicas {
        nemesis::freeze(lab, replica)?;
    }
    let cancel = |_| {
        sleep(AHEAD);
        sql::must(lab, Way::Server(&aim.primary), "KILL QUERY USER app")
    };
    // One success is enough: the agent may fence its server in response.
    let cancelled = (0..times).map(cancel).reduce(Result::or);
    sleep(AHEAD);
    // Frozen rather than killed, or it would be back in time to serve its binlog. Its server may be down already.
    let _ = nemesis::freeze(lab, &aim.primary);
    // This discards the events in the replicas' socket buffers.
    for replica in &aim.replicas {
        nemesis::kill_agent(lab, replica)?;
    }
    let replaced = |status: &ClusterStatus| status.phase == "open" && status.primary.as_ref() != Some(&aim.primary);
    // A failover that blocks for lack of proof is correct too.
    let _ = wait(&Api::of(lab)?, PROMOTION_MAX, replaced);
    nemesis::kill_agent(lab, &aim.primary)?;
    cancelled.unwrap_or(Ok(()))
}

/// Both locks fail if the primary is replaced meanwhile, which is what the round is about.
fn read_lock(lab: &Lab, primary: Way<'_>, held: Duration, behind: Duration) -> Result<()> {
    let slow = format!("INSERT INTO app.chaos_slow SELECT SLEEP({})", behind.as_secs_f64());
    let first = (!behind.is_zero())
        .then(|| Client::start(lab, primary, &slow))
        .transpose()?;
    if first.is_some() {
        sleep(AHEAD);
    }
    let seconds = held.as_secs_f64();
    let lock = format!("FLUSH TABLES WITH READ LOCK; SELECT SLEEP({seconds}); UNLOCK TABLES");
    Client::start(lab, primary, &lock)?.wait().map(drop)
}

fn backup_stage(lab: &Lab, primary: Way<'_>, span: Duration) -> Result<()> {
    let stages = format!(
        "BACKUP STAGE START; BACKUP STAGE FLUSH; BACKUP STAGE BLOCK_DDL; BACKUP STAGE BLOCK_COMMIT; SELECT SLEEP({}); \
         BACKUP STAGE END",
        span.as_secs_f64()
    );
    Client::start(lab, primary, &stages)?.wait().map(drop)
}

/// A server that is down already is as good as killed.
fn kill(lab: &Lab, node: &str) {
    let _ = nemesis::kill_server(lab, node);
}

const REPORT: &str = "CREATE TEMPORARY TABLE app.report (id INT PRIMARY KEY, n INT); \
     INSERT INTO app.report SELECT seq, seq FROM app.seq_1_to_100; ANALYZE TABLE app.report; SELECT COUNT(*) FROM app.report";

/// Recreates the tables that a round of this kind needs.
pub(super) fn prepare(lab: &Lab, kind: Kind) -> Result<()> {
    let tables = match kind {
        Kind::Lock => "CREATE OR REPLACE TABLE app.chaos_slow (s INT)",
        Kind::LongTransaction | Kind::Update | Kind::Dns => "CREATE OR REPLACE TABLE app.chaos_rows (a INT, b INT)",
        Kind::Memory => "CREATE OR REPLACE TABLE app.chaos_memory (id INT PRIMARY KEY) ENGINE=MEMORY",
        Kind::Ddl => {
            "DROP TABLE IF EXISTS app.chaos_child; \
             CREATE OR REPLACE TABLE app.chaos_parent (id INT PRIMARY KEY, n INT); \
             CREATE TABLE app.chaos_child (id INT PRIMARY KEY, parent INT, KEY (parent)); \
             INSERT INTO app.chaos_parent SELECT seq, seq FROM app.seq_1_to_2000; \
             INSERT INTO app.chaos_child SELECT seq, seq FROM app.seq_1_to_2000"
        }
        _ => return Ok(()),
    };
    sql::must(lab, Way::Rw, &format!("CREATE DATABASE IF NOT EXISTS app; {tables}"))
}

/// More definitions than a server can execute before it is killed.
fn definitions() -> String {
    let key = "ALTER TABLE app.chaos_child ADD CONSTRAINT c FOREIGN KEY (parent) REFERENCES app.chaos_parent (id); \
               ALTER TABLE app.chaos_child DROP FOREIGN KEY c; ";
    let copy = "ALTER TABLE app.chaos_parent ADD COLUMN x INT, ALGORITHM=COPY; \
                ALTER TABLE app.chaos_parent DROP COLUMN x, ALGORITHM=COPY; ";
    format!("{key}{copy}").repeat(400)
}

fn read_memory_tables(lab: &Lab, aim: &Aim, count: u8) -> Result<()> {
    sql::must(
        lab,
        Way::Rw,
        "INSERT INTO app.chaos_memory SELECT seq FROM app.seq_1_to_50",
    )?;
    for node in aim.replicas.iter().take(usize::from(count)) {
        lab.must(&["lab", "restart", node])?;
        // As in the upgrade guide, wait for each process to recover before the next.
        wait_whole(&Api::of(lab)?, BACK_MAX)?;
        // Read there, not where the router would send it.
        sql::must(lab, Way::Server(node), "SELECT COUNT(*) FROM app.chaos_memory")?;
    }
    Ok(())
}
