//! Compares backup and restore with a `mariadb-backup | zstd` pipeline, and measures peak memory at two data sizes.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use quorate_api::clock::Clock;
use serde_json::{Value, json};

use super::{Figure, Unit, progress};
use crate::lab::Lab;

/// Rows have about 1 KiB, and compress to about half.
const ROWS_PER_MIB: u32 = 1024;
const MIB_PER_INSERT: u32 = 4;
const RECOVERY: Duration = Duration::from_secs(600);
const MEMORY_MAX_MIB: f64 = 128.0;
const RATIO_MIN: f64 = 0.8;

/// With the options that the agent and the repository use.
const STOCK_BACKUP: &str = r#"mariadb-backup --no-defaults --backup --stream=mbstream --log-copy-interval=10 --user=admin --socket="$SOCKET" \
    --target-dir=. | zstd -3 > base.zst; sync base.zst"#;
/// Like Quorate's restore, it ends with a flushed directory on which a server has started and stopped.
const STOCK_RESTORE: &str = r#"mkdir stock; zstd -dc base.zst | mbstream -x -C stock
    mariadb-backup --no-defaults --prepare --target-dir=stock
    PATH="$PATH:/usr/sbin" mariadbd --no-defaults --bootstrap --user="$(id -un)" --datadir="$PWD/stock" < /dev/null; sync -f stock"#;

/// Measures at a tenth of `mib` and at `mib`. The speed target applies to the full size.
pub fn backup_speed(binary: &Path, mib: u32, stop: &AtomicBool, figures: &mut Vec<Figure>) -> Result<()> {
    let work = tempfile::tempdir()?;
    let repository = work.path().join("repository");
    let repository = repository
        .to_str()
        .context("the temporary directory's name is not UTF-8")?;
    let lab = Lab::up_with(binary, &["--backup", repository, "--backup-interval", "0"])?;
    let primary = lab.wait_healthy(RECOVERY)?.primary.context("no primary")?;
    sql(
        &lab,
        &primary,
        "CREATE DATABASE app; CREATE TABLE app.bench (id INT AUTO_INCREMENT PRIMARY KEY, payload VARBINARY(1000))",
    )?;
    let mut loaded = 0;
    for size in [mib / 10, mib] {
        progress(&format!("loading {size} MiB …"));
        while loaded < size {
            ensure!(!stop.load(Ordering::Relaxed), "interrupted");
            let step = MIB_PER_INSERT.min(size - loaded);
            let rows = step * ROWS_PER_MIB;
            sql(
                &lab,
                &primary,
                &format!("INSERT INTO app.bench (payload) SELECT HEX(RANDOM_BYTES(470)) FROM app.seq_1_to_{rows}"),
            )?;
            loaded += step;
        }
        let measured = measure(&lab, &primary, repository)?;
        let figure = |name: &str, unit: Unit, value: f64, targets: &[(&'static str, f64)]| {
            Figure::of(&format!("{size} MiB: {name}"), unit, vec![value], targets)
        };
        for (name, stock, ours) in measured.seconds {
            for (tool, seconds) in [("pipeline", stock), ("Quorate", ours)] {
                figures.extend(figure(
                    &format!("{name}, {tool}"),
                    Unit::MebibytesPerSecond,
                    f64::from(size) / seconds,
                    &[],
                ));
            }
            let ratio = figure(&format!("{name}, Quorate / pipeline"), Unit::Ratio, stock / ours, &[]);
            figures.extend(ratio.map(|ratio| {
                if size == mib {
                    ratio.at_least("min", RATIO_MIN)
                } else {
                    ratio
                }
            }));
        }
        for (name, peak) in measured.memory {
            figures.extend(figure(
                &format!("peak memory, {name}"),
                Unit::Mebibytes,
                peak,
                &[("max", MEMORY_MAX_MIB)],
            ));
        }
    }
    Ok(())
}

struct Measured {
    /// The operation, the pipeline's time and ours.
    seconds: [(&'static str, f64, f64); 2],
    memory: [(&'static str, f64); 3],
}

fn measure(lab: &Lab, primary: &str, repository: &str) -> Result<Measured> {
    let position = sql(lab, primary, "SELECT @@gtid_binlog_pos")?;
    let position = position.split(',').next().unwrap_or_default();
    let replicas = lab.wait_healthy(RECOVERY)?.ack_set;
    for replica in &replicas {
        ensure!(
            sql(lab, replica, &format!("SELECT MASTER_GTID_WAIT('{position}', 600)"))? == "0",
            "{replica} does not catch up"
        );
    }
    let (info, work) = (lab.info()?, tempfile::tempdir()?);
    let socket = &info.node(replicas.first().context("no replica")?)?.socket;
    let stock = |script: &str| {
        let mut shell = Command::new("bash");
        shell.args(["-euo", "pipefail", "-c", script]).current_dir(work.path());
        run(shell
            .env("SOCKET", socket)
            .env("MYSQL_PWD", &info.accounts["admin"].password))
    };
    // Untimed, so that both tools find the same page cache and an archive that has caught up.
    lab.must(&["backup", "create"])?;
    let (stock_backup, _) = timed(|| stock(STOCK_BACKUP))?;
    let (backup, _) = timed(|| lab.must(&["backup", "create"]))?;
    let (stock_restore, _) = timed(|| stock(STOCK_RESTORE))?;
    let (restore, restore_peak) = timed(|| restore_node(lab, repository, work.path()))?;
    let table_bytes =
        |datadir: &str| fs::metadata(work.path().join(datadir).join("app/bench.ibd")).map(|file| file.len());
    ensure!(
        table_bytes("stock")? == table_bytes("node/data")?,
        "the two restored tables differ in size"
    );

    let described: Value = serde_json::from_slice(&fs::read(lab.dir().join("lab.json"))?)?;
    let worker = described["backup"]["pid"]
        .as_i64()
        .and_then(peak_mib)
        .context("the worker is not running")?;
    let agents = info.mariadb.iter().filter_map(|node| peak_mib(node.agent_pid?.into()));
    Ok(Measured {
        seconds: [("backup", stock_backup, backup), ("restore", stock_restore, restore)],
        memory: [
            ("worker", worker),
            ("agent", agents.reduce(f64::max).context("no agent is running")?),
            ("restore", restore_peak),
        ],
    })
}

/// Restores the first node of a new tier into `work/node`, and returns the command's peak memory.
fn restore_node(lab: &Lab, repository: &str, work: &Path) -> Result<f64> {
    let mut agent: Value = serde_saphyr::from_str(&fs::read_to_string(lab.dir().join("conf/m1.yaml"))?)?;
    agent["server"]["home"] = json!(work.join("node"));
    agent["server"]["socket"] = json!(work.join("sock"));
    let config = work.join("agent.yaml");
    fs::write(&config, agent.to_string())?;
    let mut command = Command::new(lab.binary());
    command
        .args(["restore", "--new-tier", "--repository", repository, "--agent-config"])
        .arg(config);
    let mut child = command.stdin(Stdio::null()).stdout(Stdio::null()).spawn()?;
    let mut peak = None;
    loop {
        peak = peak_mib(child.id().into()).or(peak);
        if let Some(status) = child.try_wait()? {
            ensure!(status.success(), "the restore failed ({status})");
            return peak.context("cannot read the restore's memory use");
        }
        std::thread::sleep(Duration::from_millis(20));
    }
}

fn timed<T>(work: impl FnOnce() -> Result<T>) -> Result<(f64, T)> {
    // Earlier steps' dirty pages would be flushed at this one's expense.
    rustix::fs::sync();
    let started = Clock.now();
    let result = work()?;
    Ok((Clock.now().since(started).as_secs_f64(), result))
}

fn peak_mib(pid: i64) -> Option<f64> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let kib = status.lines().find_map(|line| line.strip_prefix("VmHWM:"))?;
    Some(kib.split_whitespace().next()?.parse::<f64>().ok()? / 1024.0)
}

fn sql(lab: &Lab, node: &str, statement: &str) -> Result<String> {
    let info = lab.info()?;
    let mut client = Command::new("mariadb");
    client
        .args(["--no-defaults", "--skip-ssl", "-NB", "-uadmin", "-e", statement, "-S"])
        .arg(&info.node(node)?.socket);
    run(client.env("MYSQL_PWD", &info.accounts["admin"].password))
}

fn run(command: &mut Command) -> Result<String> {
    let program = command.get_program().display().to_string();
    let output = command.output().with_context(|| format!("cannot run {program}"))?;
    ensure!(
        output.status.success(),
        "{program} failed: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
