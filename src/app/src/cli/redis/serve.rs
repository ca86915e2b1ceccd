//! `redis serve`: the parent of a Redis server, which lets it start and stop without harm.

use std::cell::Cell;
use std::convert::Infallible;
use std::future::pending;
use std::process::ExitStatus;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use clap::Args;
use futures_util::FutureExt as _;
use quorate_api::chain;
use quorate_api::clock::Clock;
use quorate_model::redis::{Role, Sight, Sights};
use quorate_planner::redis::{Gate, Offsets, Standstill, believe, gate, standstill};
use quorate_redis::{Client, Home};
use tokio::process::Child;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::sleep;

use super::newcomer::{self, LOOK_EVERY};
use super::recovery::{Recovery, RecoveryOptions};
use super::startup::{has_all_data, prepare, wait};
use super::stop::{stop, wait_for_successor};
use super::users::{self, UserSync};
use super::{Login, addresses, damage, disk, fence, promote};
use crate::cli::child::{Stillness, ended, start};
use crate::output::{Console, Exit};

/// A master that others take for dead is believed again within this time, or not by this means.
const BELIEVED_WITHIN: Duration = Duration::from_secs(15);
/// How often the server's position is noted.
const NOTE_EVERY: Duration = Duration::from_secs(1);
/// How often the file of its certificate is looked at.
const CERTIFICATE_EVERY: Duration = Duration::from_secs(5);

/// Which server, and who looks at the cluster.
#[derive(Debug, Args)]
pub(super) struct ServeOptions {
    #[command(flatten)]
    login: Login,
    /// Start it without data even if other nodes may have some: they lose it then
    #[arg(long)]
    start_empty: bool,
    /// Set `min-replicas-to-write` to 1 while it has a replica, so that it takes no writes once that one has replaced it
    #[arg(long)]
    fence_writes: bool,
    /// Where to look for the other servers if their addresses have changed, as in containers; a name may have several addresses
    #[arg(long, value_delimiter = ',', value_name = "HOST:PORT", value_parser = addresses::host_and_port)]
    nodes: Vec<String>,
    #[command(flatten)]
    recovery: RecoveryOptions,
    /// Do not persist ACL changes or copy them between nodes
    #[arg(long)]
    no_sync_users: bool,
    /// The server's own command line, for example `redis-server /etc/redis/redis.conf`
    #[arg(last = true, required = true, value_name = "COMMAND")]
    command: Vec<String>,
}

impl ServeOptions {
    fn command_line(&self, is_newcomer: bool) -> Vec<String> {
        let mut command = self.command.clone();
        if is_newcomer {
            command.extend(Home::without_copies());
        }
        if self.fence_writes {
            command.extend(fence::arguments());
        }
        command
    }
}

/// Runs the server until it ends or is told to.
pub(super) async fn serve(console: Console, options: ServeOptions) -> anyhow::Result<Exit> {
    let (mut terminate, mut interrupt) = (signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?);
    let mut told = async || {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
    };
    let client = options.login.client()?;
    let home = Home::of(&options.command);
    let recovery = Recovery {
        console,
        client: &client,
        home: &home,
        options: options.recovery,
    };
    let mut is_restart = false;
    if !options.start_empty {
        let is_ahead = prepare(console, &client, &home, &options.nodes).await?;
        is_restart = tokio::select! {
            is_restart = Box::pin(wait(recovery, &options.nodes, is_ahead)) => is_restart,
            () = told() => return Ok(Exit::Ok),
        };
    }
    loop {
        match Box::pin(run(recovery, &options, is_restart, &mut told)).await? {
            Some(status) => return ended(status),
            None => is_restart = true,
        }
    }
}

/// Runs one server process. Returns none if it has crashed and is to be restarted from its AOF.
async fn run(
    recovery: Recovery<'_>,
    options: &ServeOptions,
    is_restart: bool,
    told: &mut impl AsyncFnMut(),
) -> anyhow::Result<Option<ExitStatus>> {
    let Recovery {
        console, client, home, ..
    } = recovery;
    let mut users = (!options.no_sync_users)
        .then(|| UserSync::load(console, client, home))
        .transpose()?;
    let is_newcomer = !options.start_empty && home.is_newcomer();
    let command = options.command_line(is_newcomer);
    let certificate = home.certificate().map(|(content, _)| content);
    home.forget_log_end();
    let mut server = start(&command, &[])?;
    let pid = server.id();
    let offsets = Mutex::new(Offsets::default());
    let is_stopping = Cell::new(false);
    let attended = async {
        if is_newcomer {
            newcomer::attend(console, client, home).await;
        } else {
            be_believed(console, client, home).await;
        }
        pending::<Infallible>().await
    };
    let status = tokio::select! {
        status = server.wait() => Some(status?),
        // The other duties go on during this wait.
        () = told().map(|()| is_stopping.set(true)).then(|()| wait_for_successor(console, client, home)) => None,
        never = attended => match never {},
        never = reload_certificate(console, client, home, certificate) => match never {},
        never = damage::back_up_state(console, home) => match never {},
        never = damage::note_log_end(client, home) => match never {},
        never = fence::attend(console, client, home, options.fence_writes) => match never {},
        never = disk::attend(console, client, home) => match never {},
        never = disk::rewrite_failed_log(console, client, home) => match never {},
        never = note(client, home, &offsets) => match never {},
        never = recovery.record() => match never {},
        never = users::attend(users.as_mut()) => match never {},
        () = recovery.deadline(is_restart) => Some(kill(&mut server).await?),
        // It would wake up and confirm what nobody will ever see.
        () = replaced_while_frozen(recovery, pid, &offsets) => Some(kill(&mut server).await?),
    };
    let Some(status) = status else {
        if let Some(users) = &mut users {
            users.flush().await;
        }
        return Box::pin(stop_and_replace(recovery, &offsets, &mut server))
            .await
            .map(Some);
    };
    if Box::pin(replace(
        recovery,
        &offsets,
        status,
        !status.success() && !is_stopping.get(),
    ))
    .await
    {
        return Ok(None);
    }
    if let (Some(1), Some(program)) = (status.code(), command.first()) {
        tokio::select! {
            () = damage::quarantine_log(console, client, home, program) => {}
            () = told() => {}
        }
    }
    Ok(Some(status))
}

async fn kill(server: &mut Child) -> std::io::Result<ExitStatus> {
    server.kill().await?;
    server.wait().await
}

/// After a stop without a handover the next start must know whether the replicas lack something, as after a crash.
async fn stop_and_replace(
    recovery: Recovery<'_>,
    offsets: &Mutex<Offsets>,
    server: &mut Child,
) -> anyhow::Result<ExitStatus> {
    let Recovery {
        console, client, home, ..
    } = recovery;
    let status = tokio::select! {
        status = stop(console, client, home, server) => status?,
        never = note(client, home, offsets) => match never {},
        never = recovery.record() => match never {},
    };
    Box::pin(replace(recovery, offsets, status, false)).await;
    Ok(status)
}

/// A master that is back with its data is still taken for dead by some. Until they believe it, its replica may be elected while clients write
/// to it, and what it confirmed in that moment is lost.
async fn be_believed(console: Console, client: &Client, home: &Home) {
    let Some((own, mut all)) = home.cluster() else { return };
    all.push(home.address.clone());
    let begun = Clock.now();
    while Clock.now().since(begun) < BELIEVED_WITHIN {
        let sights = client.look(&all).await;
        for step in believe(&own.id, &sights) {
            // Supervisors do the same, and then somebody has forgotten it already.
            if let Err(error) = client.carry_out(&step, &sights).await {
                console.remark(format_args!("{step}: {}", chain(&error)));
            }
        }
        sleep(LOOK_EVERY).await;
    }
}

/// Notes how far the server is: a replica that had stood still may not lead in its place.
async fn note(client: &Client, home: &Home, offsets: &Mutex<Offsets>) -> Infallible {
    let mut has_answered = false;
    loop {
        sleep(if has_answered { NOTE_EVERY } else { LOOK_EVERY }).await;
        let sight = client.look_at(&home.address).await;
        if matches!(sight, Sight::Answers(_)) {
            compare(offsets, &mut Sights::from([(home.address.clone(), sight)]));
            if !std::mem::replace(&mut has_answered, true) {
                home.forget_ahead();
            }
        }
    }
}

/// A server reads its certificate only when it starts, and the others refuse it from the day that one ends.
async fn reload_certificate(console: Console, client: &Client, home: &Home, mut loaded: Option<Vec<u8>>) -> Infallible {
    loop {
        sleep(CERTIFICATE_EVERY).await;
        let changed = home
            .certificate()
            .filter(|(content, _)| Some(content) != loaded.as_ref());
        let Some((content, setting)) = changed else { continue };
        match async { client.peer(&home.address).await?.set(&[setting]).await }.await {
            Ok(()) => {
                console.remark("the server has its new certificate");
                loaded = Some(content);
            }
            Err(error) => console.remark(format_args!(
                "the server keeps its former certificate: {}",
                chain(&error)
            )),
        }
    }
}

fn compare(offsets: &Mutex<Offsets>, sights: &mut Sights) {
    let mut offsets = offsets.lock().unwrap_or_else(PoisonError::into_inner);
    offsets.compare(sights, Clock.now());
}

/// The server has ended. Nobody knows it sooner than its parent, so nobody else has to find out.
/// Returns whether it is to be restarted instead of being replaced.
async fn replace(recovery: Recovery<'_>, offsets: &Mutex<Offsets>, status: ExitStatus, may_restart: bool) -> bool {
    let Recovery {
        console, client, home, ..
    } = recovery;
    let Some((own, others)) = home.cluster() else {
        return false;
    };
    // One that is still ahead has failed to start, and nobody has seen how far it is.
    if !matches!(own.role, Role::Master) || own.slots.is_empty() || (home.is_ahead() && has_all_data(home)) {
        return false;
    }
    if recovery.fall_back(&own.id, &others).await {
        return false;
    }
    let mut sights = recovery.drain(&own.id, &others).await;
    compare(offsets, &mut sights);
    let verdict = match (gate(&own.id, false, &sights), recovery.gap(&own.id, &sights)) {
        (Gate::After(_), Some(gap)) if !may_restart => Gate::Closed {
            why: format!("its replicas lack {gap} bytes of its AOF"),
        },
        (verdict, _) => verdict,
    };
    match verdict {
        Gate::After(step) if recovery.begin(&step, &sights).await => return true,
        Gate::After(step) => {
            let outcome = promote(client, &step, &sights).await;
            console.remark(format_args!("{} has ended: {outcome}", own.id));
        }
        // An old snapshot must not overwrite a replica that is only silent.
        Gate::Closed { .. } if status.success() && !home.has_saved(Clock.unix()) => {}
        Gate::Closed { why } => {
            console.remark(format_args!(
                "{} has ended, and no replica can lead in its place, so it goes on when it is back, unless one has recovered by then; from now on it starts only with its data ({why})",
                own.id
            ));
            if let Err(error) = home.note_ahead() {
                console.remark(format_args!("its next start will not know that: {error}"));
            }
        }
        Gate::Open { .. } => {}
    }
    false
}

/// Returns once the server is frozen, and nothing is lost if it is killed. A busy server is not frozen: it runs.
async fn replaced_while_frozen(recovery: Recovery<'_>, pid: Option<u32>, offsets: &Mutex<Offsets>) {
    let Recovery {
        console, client, home, ..
    } = recovery;
    let mut stillness = Stillness::of(pid);
    loop {
        sleep(LOOK_EVERY).await;
        if !stillness.lasts() {
            continue;
        }
        let Some((own, others)) = home.cluster() else { continue };
        let mut sights = client.look(&others).await;
        compare(offsets, &mut sights);
        if !matches!(own.role, Role::Master) || own.slots.is_empty() {
            continue;
        }
        match standstill(&own.id, &sights) {
            Standstill::Kill { why } => {
                console.remark(format_args!("{} is frozen, and {why}: it is killed", own.id));
                return;
            }
            // Awake for a moment after the takeover, it would confirm keys to their sender, which then deletes them.
            Standstill::Replace(_) if !own.importing.is_empty() => {
                console.remark(format_args!(
                    "{} is frozen while keys move to it: it is killed first",
                    own.id
                ));
                return;
            }
            Standstill::Replace(_) if recovery.gap(&own.id, &sights).is_some() => {
                return console.remark(format_args!(
                    "{} is frozen, and its AOF has writes that its replicas lack: it is killed",
                    own.id
                ));
            }
            Standstill::Replace(step) => {
                let outcome = promote(client, &step, &sights).await;
                console.remark(format_args!("{} is frozen: {outcome}", own.id));
            }
            Standstill::Wait => {}
        }
    }
}
