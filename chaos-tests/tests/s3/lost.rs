//! All copies of a volume are gone.

use anyhow::Result;
use rustix::process::Signal;

use crate::cases::Alone;
use crate::world::{World, hang_parent, signal, until};

pub(crate) const ALONE: &[Alone] = &[("lost_volumes_outlast_a_restart_of_all_supervisors", remembered)];

/// `doctor` said that every guarantee holds, while objects could not be read.
///
/// Scenario: Both SeaweedFS servers of a volume are lost, and all supervisors restart: they report the volume until a copy is back.
fn remembered() -> Result<()> {
    let world = World::up()?;
    let is_told = || Ok(world.troubles()?.iter().any(|code| code == "volumes.lost"));
    world.run(async {
        until("all volumes", async || {
            Ok(usize::try_from(world.volumes()?[1])? == world.topology().await?.volumes().len())
        })
        .await?;
        let holders = world.holders("first").await?;
        let down = holders.iter().map(hang_parent).collect::<Result<Vec<_>>>()?;
        holders.iter().try_for_each(|server| signal(server, Signal::KILL))?;
        until("the finding", async || is_told()).await?;
        for supervisor in ["s1", "s2", "s3"] {
            world.must(&["lab", "kill", supervisor])?;
        }
        until("the finding, after the restart", async || is_told()).await?;
        drop(down);
        until("its end", async || Ok(world.volumes()?[0] == 4 && !is_told()?)).await
    })
}
