//! `make bench-s3`: what the S3 router costs beside other proxies, and how long uploads wait when a volume server is lost.

use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Result, bail};
use clap::{Parser, ValueEnum};
use quorate_chaos::bench::s3::{
    Fault, Stage, clients, durability, elections, large, listings, memory, outages, repairs, restarts, small, triton,
};
use quorate_chaos::bench::{Program, progress};
use quorate_chaos::lab::Lab;

/// SeaweedFS assigns no writes for its first 15 seconds.
const STARTUP_POLLS: usize = 600;
/// Objects that are written before anything is measured.
const FURTHER: u32 = 50;
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Measures every path to the store in the same rounds, on real servers.
#[derive(Debug, Parser)]
struct Arguments {
    /// Measure only these.
    #[arg(long, value_enum, value_delimiter = ',')]
    only: Vec<Part>,
    /// Rounds.
    #[arg(long, default_value_t = 5)]
    rounds: usize,
    /// Uploads a second while volume servers are lost.
    #[arg(long, default_value_t = 200)]
    uploads: u32,
    /// For how long a silent server stays so. After ten seconds repairs begin, and the next round meets the volumes that they have moved.
    #[arg(long, default_value_t = 6)]
    silent_seconds: u64,
    /// How long the masters are tried under stalls.
    #[arg(long, default_value_t = 60)]
    minutes: u64,
    #[command(flatten)]
    program: Program,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Part {
    /// Latency of small objects, CPU for large ones.
    Load,
    /// Uploads with and without synchronous volume files.
    Durability,
    /// Listings of 100,000 keys, beside a gateway's.
    Listings,
    /// Volume servers that are killed and frozen under load.
    Outage,
    /// Planned restarts of a gateway, a filer and the leading master under load.
    Restarts,
    /// NVIDIA Triton while the whole store is down.
    Triton,
    /// A thousand clients, and the router's memory.
    Clients,
    /// Copies of a lost server are made again, beside `volume.fix.replication`.
    Repair,
    /// Elections of the masters under stalls; runs only if selected.
    Elections,
}

fn main() -> Result<ExitCode> {
    let arguments = Arguments::parse();
    let wants = |part| arguments.only.is_empty() || arguments.only.contains(&part);
    // The HTTP clients need a crypto provider even without TLS.
    let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
    arguments.program.run("s3.json", async |binary, report| {
        if wants(Part::Repair) {
            report
                .figures
                .extend(apart(|| repairs(binary, arguments.rounds, progress))?);
        }
        if arguments.only.contains(&Part::Elections) {
            report
                .figures
                .extend(apart(|| elections(binary, Duration::from_mins(arguments.minutes)))?);
        }
        if ![
            Part::Load,
            Part::Durability,
            Part::Listings,
            Part::Outage,
            Part::Restarts,
            Part::Triton,
            Part::Clients,
        ]
        .into_iter()
        .any(wants)
        {
            return Ok(true);
        }
        progress("booting the lab …");
        let lab = Lab::up_with(binary, &["--seaweedfs", "4", "--restart-delay", "1s"])?;
        let stage = Stage::set(&lab, progress)?;
        ready(&stage).await?;
        if wants(Part::Load) {
            report.figures.extend(small(&stage, arguments.rounds, progress).await?);
            report.figures.extend(large(&stage, arguments.rounds, progress).await?);
        }
        if wants(Part::Durability) {
            report.figures.extend(durability(&lab, &stage, arguments.rounds).await?);
        }
        if wants(Part::Listings) {
            report.figures.extend(listings(&lab, arguments.rounds).await?);
        }
        if wants(Part::Outage) {
            let hang = Fault::Hang(Duration::from_secs(arguments.silent_seconds));
            for fault in [Fault::Kill, Fault::Freeze, hang] {
                report
                    .figures
                    .extend(outages(&lab, &stage, (fault, arguments.uploads), arguments.rounds, progress).await?);
            }
        }
        if wants(Part::Restarts) {
            report
                .figures
                .extend(restarts(&lab, &stage, arguments.rounds, progress).await?);
        }
        if wants(Part::Clients) {
            report.figures.extend(memory(&stage).await?);
            report.figures.extend(clients(&stage).await?);
        }
        if wants(Part::Triton) {
            report.figures.extend(triton(&lab, &stage.kept, progress).await?);
        }
        Ok(true)
    })
}

/// On a thread outside the runtime: these parts have one of their own.
fn apart<T: Send>(part: impl FnOnce() -> Result<T> + Send) -> Result<T> {
    std::thread::scope(|scope| scope.spawn(part).join()).unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

async fn ready(stage: &Stage) -> Result<()> {
    for _ in 0..STARTUP_POLLS {
        if let Some(first) = stage.paths.first()
            && first.client.create_bucket().await.is_ok()
            && stage.kept.create_bucket().await.is_ok()
            && first.client.put("first", vec![1; 10_000]).await.is_ok()
        {
            // The first ones are assigned a volume at once, the next ones do not.
            for nth in 0..FURTHER {
                first.client.put(&format!("first/{nth}"), vec![1; 10_000]).await?;
            }
            return Ok(());
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    bail!("SeaweedFS takes no objects")
}
