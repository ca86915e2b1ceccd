//! The cost of durable uploads: the same requests to the same servers, with and without synchronous volume files.

use std::fs::{self, File};

use anyhow::{Context as _, Result};
use futures_util::future::try_join_all;
use quorate_api::clock::Clock;
use rustix::fs::{IFlags, ioctl_getflags, ioctl_setflags};

use super::Stage;
use crate::bench::{Figure, Unit};
use crate::lab::Lab;
use crate::s3::Client;
use crate::seaweedfs::content;

/// Name, bytes per object, clients, and uploads per client.
const LOADS: [(&str, usize, usize, usize); 3] = [
    ("50 kB, 1 client", 50_000, 1, 60),
    ("50 kB, 12 clients", 50_000, 12, 15),
    ("16 MiB, 1 client", 16 << 20, 1, 3),
];

/// The time of each load through the router, divided by its time with the files as `--fsync-interval` leaves them.
///
/// # Errors
/// If an upload fails, or the file system has no such attribute.
pub async fn durability(lab: &Lab, stage: &Stage, rounds: usize) -> Result<Vec<Figure>> {
    let client = &stage.router()?.client;
    let mut figures = Vec::new();
    for (name, bytes, clients, uploads) in LOADS {
        let (body, mut ratios) = (content(1, bytes), Vec::new());
        for round in 0..rounds {
            let mut seconds = [0.0; 2];
            for is_durable in [round % 2 == 0, round % 2 == 1] {
                set_synchronous(lab, is_durable)?;
                let (prefix, begun) = (
                    format!("durability/{bytes}-{clients}-{round}-{is_durable}"),
                    Clock.now(),
                );
                try_join_all((0..clients).map(|nth| upload(client, format!("{prefix}/{nth}"), &body, uploads))).await?;
                seconds[usize::from(is_durable)] = Clock.now().since(begun).as_secs_f64();
            }
            ratios.push(seconds[1] / seconds[0]);
        }
        figures.extend(Figure::of(
            &format!("durable by unsynced PUT time: {name}"),
            Unit::Ratio,
            ratios,
            &[],
        ));
    }
    set_synchronous(lab, true)?;
    Ok(figures)
}

async fn upload(client: &Client, prefix: String, body: &[u8], count: usize) -> Result<()> {
    for nth in 0..count {
        client.put(&format!("{prefix}-{nth}"), body.to_vec()).await?;
    }
    Ok(())
}

fn set_synchronous(lab: &Lab, wanted: bool) -> Result<()> {
    for server in lab.info()?.seaweedfs.context("no SeaweedFS")?.volumes {
        let directory = lab.dir().join("data").join(server.id);
        let files = fs::read_dir(&directory)?.flatten().map(|entry| entry.path());
        let volumes = files.filter(|path| path.extension().is_some_and(|it| it == "dat" || it == "idx"));
        for path in volumes.chain([directory]) {
            let file = File::open(path)?;
            let mut flags = ioctl_getflags(&file)?;
            flags.set(IFlags::SYNC, wanted);
            ioctl_setflags(&file, flags)?;
            file.sync_all()?;
        }
    }
    Ok(())
}
