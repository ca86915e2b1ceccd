//! `redis serve`: the parent of a Redis server, which lets it start and stop without harm.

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
use quorate_planner::redis::{Gate, Offsets, Standstill, believe, gate, standstill, successor_of};
use quorate_redis::{Client, Home};
use tokio::process::Child;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::sleep;

use super::newcomer::{self, LOOK_EVERY, SAY_EVERY};
use super::stop::{stop, wait_for_successor};
use super::{Login, addresses, damage, disk, fence, promote};
use crate::cli::child::{Stillness, ended, start};
use crate::output::{Console, Exit};

/// Supervisors replace a dead master within this time. Who has none does it here.
const SUPERVISORS_MAX: Duration = Duration::from_secs(2);
/// Looks at replicas that still read what a dead master had sent, and the pause between them.
const READ_LOOKS: usize = 50;
const READ_PAUSE: Duration = Duration::from_millis(10);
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
    if !options.start_empty {
        let is_ahead = prepare(console, &client, &home, &options.nodes).await?;
        tokio::select! {
            () = wait(console, &client, &home, &options.nodes, is_ahead) => {}
            () = told() => return Ok(Exit::Ok),
        }
    }
    let is_newcomer = !options.start_empty && home.is_newcomer();
    let command = options.command_line(is_newcomer);
    let certificate = home.certificate().map(|(content, _)| content);
    home.forget_log_end();
    let mut server = start(&command, &[])?;
    let pid = server.id();
    let offsets = Mutex::new(Offsets::default());
    let attended = async {
        if is_newcomer {
            newcomer::attend(console, &client, &home).await;
        } else {
            be_believed(console, &client, &home).await;
        }
        pending::<Infallible>().await
    };
    let status = tokio::select! {
        status = server.wait() => {
            let status = status?;
            replace(console, &client, &home, &offsets, status).await;
            if let (Some(1), Some(program)) = (status.code(), command.first()) {
                tokio::select! {
                    () = damage::quarantine_log(console, &client, &home, program) => {}
                    () = told() => {}
                }
            }
            Some(status)
        }
        // The other duties go on during this wait.
        () = told().then(|()| wait_for_successor(console, &client, &home)) => None,
        never = attended => match never {},
        never = reload_certificate(console, &client, &home, certificate) => match never {},
        never = damage::back_up_state(console, &home) => match never {},
        never = damage::note_log_end(&client, &home) => match never {},
        never = fence::attend(console, &client, &home, options.fence_writes) => match never {},
        never = disk::attend(console, &client, &home) => match never {},
        never = disk::rewrite_failed_log(console, &client, &home) => match never {},
        never = note(&client, &home, &offsets) => match never {},
        () = replaced_while_frozen(console, &client, &home, (pid, &offsets)) => {
            // It would wake up and confirm what nobody will ever see.
            server.kill().await?;
            let status = server.wait().await?;
            replace(console, &client, &home, &offsets, status).await;
            Some(status)
        }
    };
    ended(match status {
        Some(status) => status,
        None => stop_and_replace(console, &client, &home, &offsets, &mut server).await?,
    })
}

/// After a stop without a handover the next start must know whether the replicas lack something, as after a crash.
async fn stop_and_replace(
    console: Console,
    client: &Client,
    home: &Home,
    offsets: &Mutex<Offsets>,
    server: &mut Child,
) -> anyhow::Result<ExitStatus> {
    let status = tokio::select! {
        status = stop(console, client, home, server) => status?,
        never = note(client, home, offsets) => match never {},
    };
    replace(console, client, home, offsets, status).await;
    Ok(status)
}

/// Sees to the files. Says whether the server has more than its replicas had when it ended.
async fn prepare(console: Console, client: &Client, home: &Home, names: &[String]) -> anyhow::Result<bool> {
    damage::restore_state(console, home);
    addresses::refresh(console, client, home, names).await;
    let was_ahead = home.is_ahead() && home.has_data();
    damage::quarantine_unique_data(console, client, home, was_ahead).await?;
    Ok(was_ahead && has_all_data(home))
}

fn has_all_data(home: &Home) -> bool {
    home.has_data() && !home.is_log_short()
}

/// Waits until the start does no harm.
async fn wait(console: Console, client: &Client, home: &Home, names: &[String], is_ahead: bool) {
    let Some((own, mut others)) = home.cluster() else {
        return;
    };
    if !matches!(own.role, Role::Master) || own.slots.is_empty() {
        return;
    }
    let begun = Clock.now();
    let mut said = None;
    loop {
        let sights = client.look(&others).await;
        let now = Clock.now();
        let why = match gate(&own.id, has_all_data(home), &sights) {
            Gate::After(_) if is_ahead => {
                console.remark(format_args!(
                    "{} starts: its replicas lacked something when it ended",
                    own.id
                ));
                return;
            }
            Gate::Open { why } => {
                console.remark(format_args!("{} starts: {why}", own.id));
                if let Some(leader) = successor_of(&own, &sights)
                    && let Err(error) = home.follow(&leader)
                {
                    console.remark(format_args!(
                        "it starts as a master, and not as a replica of {leader}: {error}"
                    ));
                }
                return;
            }
            Gate::After(step) if now.since(begun) < SUPERVISORS_MAX => format!("until {step}"),
            Gate::After(step) => promote(client, &step, &sights).await,
            Gate::Closed { why } => format!(
                "{}, and {why}. Start the replicas; or let the best of them lead (`redis-cli -h HOST -p PORT cluster failover takeover` there); \
                 `--start-empty` would delete what they have",
                if home.has_data() {
                    "its log has lost its end"
                } else {
                    "it has no data"
                }
            ),
        };
        if said
            .as_ref()
            .is_none_or(|(at, before)| now.since(*at) > SAY_EVERY || *before != why)
        {
            console.remark(format_args!("{} waits: {why}", own.id));
            said = Some((now, why));
        }
        sleep(LOOK_EVERY).await;
        addresses::refresh(console, client, home, names).await;
        if let Some((_, present)) = home.cluster() {
            others = present;
        }
    }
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
async fn replace(console: Console, client: &Client, home: &Home, offsets: &Mutex<Offsets>, status: ExitStatus) {
    let Some((own, others)) = home.cluster() else { return };
    // One that is still ahead has failed to start, and nobody has seen how far it is.
    if !matches!(own.role, Role::Master) || own.slots.is_empty() || (home.is_ahead() && has_all_data(home)) {
        return;
    }
    let mut sights = client.look(&others).await;
    // What the server had sent is still on its way into its replicas: each has all of it once its stream has ended.
    for _ in 0..READ_LOOKS {
        let reads = |sight: &Sight| matches!(sight, Sight::Answers(view) if view.master() == Some(&own.id) && view.replication.link_up);
        if !sights.values().any(reads) {
            break;
        }
        sleep(READ_PAUSE).await;
        sights = client.look(&others).await;
    }
    compare(offsets, &mut sights);
    match gate(&own.id, false, &sights) {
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
}

/// Returns once the server is frozen, and nothing is lost if it is killed. A busy server is not frozen: it runs.
async fn replaced_while_frozen(
    console: Console,
    client: &Client,
    home: &Home,
    (pid, offsets): (Option<u32>, &Mutex<Offsets>),
) {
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
            Standstill::Replace(step) => {
                let outcome = promote(client, &step, &sights).await;
                console.remark(format_args!("{} is frozen: {outcome}", own.id));
            }
            Standstill::Wait => {}
        }
    }
}
