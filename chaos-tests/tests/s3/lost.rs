//! All copies of a volume are gone.

use anyhow::{Result, ensure};
use rustix::process::Signal;

use crate::cases::Alone;
use crate::masters::leading;
use crate::world::{World, hang_agent, signal, until};

pub(crate) const ALONE: &[Alone] = &[("lost_volumes_outlast_a_restart_of_all_supervisors", remembered)];

/// Regression: `doctor` reported no finding while objects could not be read.
///
/// Scenario: Both SeaweedFS servers of a volume are lost, the masters elect, and all supervisors restart: they report
/// the volume until a copy is back.
fn remembered() -> Result<()> {
    let world = World::up()?;
    let is_reported = || Ok(world.findings()?.iter().any(|code| code == "volumes.lost"));
    world.run(async {
        until("all volumes", async || {
            Ok(usize::try_from(world.volumes()?[1])? == world.topology().await?.volumes().len())
        })
        .await?;
        let holders = world.holders("first").await?;
        let down = holders.iter().map(hang_agent).collect::<Result<Vec<_>>>()?;
        holders.iter().try_for_each(|server| signal(server, Signal::KILL))?;
        until("the finding", async || is_reported()).await?;
        through_an_election(&world).await?;
        for supervisor in ["s1", "s2", "s3"] {
            world.must(&["lab", "kill", supervisor])?;
        }
        until("the finding, after the restart", async || is_reported()).await?;
        drop(down);
        until("its end", async || Ok(world.volumes()?[0] == 4 && !is_reported()?)).await
    })
}

/// Servers register with a new leader one by one. Regression: the alert ended meanwhile.
async fn through_an_election(world: &World) -> Result<()> {
    let (leader, before) = (leading(&world.servers()?, None).await?, world.topology().await?.leader);
    let _down = hang_agent(&leader)?;
    signal(&leader, Signal::KILL)?;
    let mut gaps = Vec::new();
    until("the two others at the next leader", async || {
        let codes = world.findings()?;
        if !codes
            .iter()
            .any(|code| code == "volumes.lost" || code == "masters.unheard")
        {
            gaps.push(codes);
        }
        let now = world.topology().await?;
        Ok(now.leader != before && now.servers.len() == 2 && world.volumes()?[0] == 2)
    })
    .await?;
    ensure!(gaps.is_empty(), "for a while the only findings were {gaps:?}");
    Ok(())
}
