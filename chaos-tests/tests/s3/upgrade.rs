//! A rolling upgrade of SeaweedFS, for `make test-seaweedfs`.

use std::os::unix::fs::symlink;
use std::{env, fs};

use anyhow::{Context as _, Result, ensure};
use quorate_chaos::seaweedfs::{content, weed};

use crate::cases::Alone;
use crate::load::Load;
use crate::masters::leading;
use crate::restarts::restart;
use crate::world::{VERSIONED, World, until};

/// The `weed` to start from. The one on `PATH` replaces it.
const OLD_WEED: &str = "QUORATE_OLD_WEED";
/// Several chunks.
const OBJECT_BYTES: usize = 20_000_000;

/// The test exists only if there are two releases.
pub(crate) fn cases() -> &'static [Alone] {
    match env::var_os(OLD_WEED) {
        Some(_) => &[("a_rolling_upgrade_of_seaweedfs_fails_no_request", rolling)],
        None => &[],
    }
}

fn rolling() -> Result<()> {
    let (old, new) = (fs::canonicalize(env::var(OLD_WEED)?)?, fs::canonicalize(weed()?)?);
    ensure!(old != new, "{OLD_WEED} is the `weed` on PATH");
    let programs = tempfile::tempdir()?;
    let link = programs.path().join("weed");
    symlink(old, &link)?;
    let world = World::up_where(
        &[],
        &[("PATH", &format!("{}:{}", programs.path().display(), env::var("PATH")?))],
    )?;
    let (mut servers, clients) = (world.servers()?, [world.plain()?, world.through_router(VERSIONED)?]);
    world.run(async {
        for client in &clients {
            client.put("before/upgrade", content(1, OBJECT_BYTES)).await?;
        }
        let load = Load::start(&clients[0]);
        load.goes_on().await?;
        fs::remove_file(&link)?;
        symlink(&new, &link)?;
        let leader = leading(&servers, None).await?;
        servers.masters.sort_by_key(|master| master.id == leader.id);
        for server in [servers.masters, servers.volumes, servers.filers, servers.gateways].concat() {
            restart(&world, &server).await?;
            load.goes_on().await.with_context(|| format!("after {}", server.id))?;
            until("all copies", async || {
                Ok(matches!(world.volumes()?, [4, all, complete] if all == complete))
            })
            .await?;
        }
        load.end().await?;
        for client in &clients {
            ensure!(client.get("before/upgrade").await? == content(1, OBJECT_BYTES));
        }
        Ok(())
    })?;
    let servers = world.servers()?;
    for server in [servers.masters, servers.volumes, servers.filers, servers.gateways].concat() {
        let program = fs::read_link(format!("/proc/{}/exe", server.pid.context("a server is down")?))?;
        ensure!(program == new, "{} runs {}", server.id, program.display());
    }
    Ok(())
}
