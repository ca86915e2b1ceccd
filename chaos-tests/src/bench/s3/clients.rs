//! Many clients, and objects of any size: what the router's memory does.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use futures_util::future::join_all;
use quorate_api::files::raise_file_limit;
use reqwest::Method;

use super::peers::Stage;
use crate::bench::process::resident_kib;
use crate::bench::{Figure, Unit};

/// Clients at once, and the reads of each.
const CLIENTS: usize = 1000;
const READS: usize = 5;
/// Of the objects that are written and read, in MiB.
const SIZES_MIB: [usize; 3] = [8, 64, 512];
/// What the router may grow by for one of them, in MiB.
const GROWTH_MOST_MIB: f64 = 16.0;
const SAMPLE_EVERY: Duration = Duration::from_millis(10);

/// A thousand clients that read 4 KiB at once.
///
/// # Errors
/// If the object cannot be written.
pub async fn clients(stage: &Stage) -> Result<Vec<Figure>> {
    raise_file_limit();
    let router = stage.router()?;
    router.client.put("many", vec![1; 4096]).await?;
    let client = async || {
        let mut failed = 0_u32;
        for _ in 0..READS {
            failed += u32::from(!router.client.get("many").await.is_ok_and(|found| found.len() == 4096));
        }
        failed
    };
    let (failed, grown) = growth(router.pid, join_all((0..CLIENTS).map(|_| client()))).await?;
    let failed = vec![failed.iter().sum::<u32>().into()];
    let figures = [
        Figure::of(
            "1,000 clients, 5,000 reads: failed",
            Unit::Count,
            failed,
            &[("max", 0.0)],
        ),
        Figure::of("1,000 clients: the router grows by", Unit::Mebibytes, vec![grown], &[]),
    ];
    Ok(figures.into_iter().flatten().collect())
}

/// One object of each size is written and read.
///
/// # Errors
/// If that fails.
pub async fn memory(stage: &Stage) -> Result<Vec<Figure>> {
    let router = stage.router()?;
    let mut figures = Vec::new();
    for mib in SIZES_MIB {
        let both_ways = async {
            router.client.put("huge", vec![5; mib << 20]).await?;
            let (mut answer, mut read) = (router.client.send(Method::GET, "huge").await?, 0);
            while let Some(piece) = answer.chunk().await? {
                read += piece.len();
            }
            ensure!(read == mib << 20, "{read} bytes of {mib} MiB");
            Ok(())
        };
        let (done, grown) = growth(router.pid, both_ways).await?;
        done?;
        let name = format!("PUT and GET of {mib} MiB: the router grows by");
        figures.extend(Figure::of(
            &name,
            Unit::Mebibytes,
            vec![grown],
            &[("max", GROWTH_MOST_MIB)],
        ));
    }
    Ok(figures)
}

/// The most that a process had more in memory during some work than before, in MiB.
async fn growth<T>(pid: Option<i32>, work: impl Future<Output = T>) -> Result<(T, f64)> {
    let pid = pid.context("the router does not run")?;
    let (mut work, before) = (std::pin::pin!(work), resident_kib(pid)?);
    let mut most = before;
    loop {
        most = most.max(resident_kib(pid)?);
        if let Ok(done) = tokio::time::timeout(SAMPLE_EVERY, &mut work).await {
            return Ok((done, (most - before) as f64 / 1024.0));
        }
    }
}
