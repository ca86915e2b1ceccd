//! Planned restarts of gateways and filers.

use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::{Result, bail, ensure};
use futures_util::future::try_join_all;
use quorate_chaos::lab::Server;
use quorate_chaos::s3::Client;
use quorate_chaos::signals::send_signal;
use reqwest::Method;
use rustix::process::{Pid, Signal};
use tokio::net::TcpStream;

use crate::cases::Alone;
use crate::world::{World, until};

pub(crate) const ALONE: &[Alone] = &[("a_planned_restart_of_a_gateway_or_filer_interrupts_no_write", drained)];

const WRITERS: u64 = 4;

/// Deletes take the object's lock as uploads do, but are never hedged: each retry means a failed attempt, however busy the machine is.
///
/// Scenario: The S3 gateways and a filer get SIGTERM one after the other while applications write: the router drains each, and retries nothing.
fn drained() -> Result<()> {
    let world = World::up()?;
    let servers = world.servers()?;
    let (router, client) = world.own_router("plain", |side| {
        side.filers = servers.filers.iter().map(|it| it.address.clone()).collect();
        side.filers_paired = true;
    })?;
    let written = AtomicU64::new(0);
    let writes_continue = async || {
        let wanted = written.load(Ordering::Relaxed) + 10 * WRITERS;
        until("further writes", async || Ok(written.load(Ordering::Relaxed) >= wanted)).await
    };
    let restarts = async {
        writes_continue().await?;
        let before = router.metric("s3_repeated_total")?;
        // A client that ignores the notice, as routers of 419b4bb8 do, must not keep the gateway from stopping.
        let _idle = TcpStream::connect(&servers.gateways[1].address).await?;
        for server in servers.gateways.iter().chain(&servers.filers[..1]) {
            restart(&world, server).await?;
            writes_continue().await?;
            let retries = router.metric("s3_repeated_total")? - before;
            ensure!(retries == 0, "the restart of {} caused {retries} retries", server.id);
        }
        Ok(())
    };
    world.run(async {
        tokio::select! {
            result = restarts => result,
            result = try_join_all((0..WRITERS).map(|_| write(&client, &written))) => {
                result?;
                bail!("the writers ended")
            }
        }
    })
}

async fn write(client: &Client, written: &AtomicU64) -> Result<()> {
    loop {
        let key = format!("restarts/{}", written.fetch_add(1, Ordering::Relaxed));
        client.send(Method::DELETE, &key).await?.error_for_status()?;
    }
}

/// Stops the agent as systemd or the kubelet does, and waits until the lab has started a server that answers.
pub(crate) async fn restart(world: &World, server: &Server) -> Result<()> {
    let Some(agent) = server.agent_pid.and_then(Pid::from_raw) else {
        bail!("{} has no agent", server.id)
    };
    send_signal(agent, Signal::TERM)?;
    until("its return", async || {
        let now = world.servers()?;
        let mut all = [now.masters, now.volumes, now.filers, now.gateways]
            .into_iter()
            .flatten();
        let is_new = all.any(|it| it.id == server.id && it.pid.is_some() && it.pid != server.pid);
        Ok(is_new && reqwest::get(format!("http://{}/healthz", server.address)).await.is_ok())
    })
    .await
}
