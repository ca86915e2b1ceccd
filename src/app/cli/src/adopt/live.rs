//! `adopt --from`, `--cutover`, `--follow-back` and `--revert`. They run in this process, so the source's password
//! never reaches the supervisors.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate_adopt::maxscale::Translation;
use quorate_adopt::{Address, Endpoint, ErrorKind, Migration, Outcome, Preflight, Update, find_primary};
use quorate_api::client::{Client, ClientError};
use quorate_api::rest::AdoptEventRequest;
use quorate_lab::{Inventory, LabDir};
use quorate_model::DiskSpace;
use quorate_output::{Console, Exit, Problem, Progress};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;

use super::read_text;
use crate::global::Global;
use crate::{connect, pause};

const UPDATES_MAX: usize = 256;
/// The API's limit for the text of an event.
const EVENT_CHARS: usize = 500;

#[derive(Debug, Clone, clap::Args)]
pub(super) struct LiveOptions {
    /// Copy this running primary and follow it until the cutover; also takes the path of a socket
    #[arg(long, value_name = "HOST:PORT")]
    from: Option<Address>,
    /// An account on the source that has ALL PRIVILEGES and that no application uses
    #[arg(long, env = "QUORATE_SOURCE_USER", value_name = "NAME", hide_env_values = true)]
    source_user: Option<String>,
    /// File with that account's password
    #[arg(
        long,
        env = "QUORATE_SOURCE_PASSWORD_FILE",
        value_name = "FILE",
        hide_env_values = true
    )]
    source_password_file: Option<PathBuf>,
    /// A router's tunnel listener [default: the lab's]
    #[arg(long, env = "QUORATE_TUNNEL", value_name = "HOST:PORT", hide_env_values = true)]
    to: Option<Address>,
    /// File with the password of the tier's `admin` account [default: the lab's]
    #[arg(
        long,
        env = "QUORATE_ADMIN_PASSWORD_FILE",
        value_name = "FILE",
        hide_env_values = true
    )]
    admin_password_file: Option<PathBuf>,
    /// Take the initial copy from this prepared mariadb-backup instead of the running source
    #[arg(long, value_name = "DIR")]
    backup: Option<PathBuf>,
    /// Drop the databases that were copied to the tier, and copy them again
    #[arg(long)]
    restart: bool,
    /// Compare checksums, fence the source and open the tier for writes
    #[arg(long)]
    cutover: bool,
    /// Confirm that nothing will promote one of the source's replicas or make the source writable
    #[arg(long, requires = "cutover")]
    old_failover_off: bool,
    #[command(flatten)]
    back: RevertOptions,
    /// Lift the fence if the other server is not ready to open after this time
    #[arg(long, value_name = "TIME", value_parser = pause::span, default_value = "5s")]
    max_pause: Duration,
    /// The reason, for the audit events [default: the user and host that ran the command]
    #[arg(long, value_name = "TEXT")]
    why: Option<String>,
}

#[derive(Debug, Clone, Copy, clap::Args)]
#[group(multiple = false, conflicts_with_all = ["cutover", "restart", "backup", "datadir"])]
struct RevertOptions {
    /// After the cutover, apply the tier's writes to the fenced source until a revert
    #[arg(long)]
    follow_back: bool,
    /// Apply the tier's writes to the source, compare checksums, fence the tier and open the source
    #[arg(long)]
    revert: bool,
}

impl LiveOptions {
    const fn is_reverse(&self) -> bool {
        self.back.follow_back || self.back.revert
    }

    /// The name of the requested action.
    pub(super) const fn action(&self) -> &'static str {
        match (self.cutover, self.back.revert, self.back.follow_back) {
            (true, ..) => "cutover",
            (_, true, _) => "revert",
            (.., true) => "follow-back",
            _ => "migration",
        }
    }

    /// The options that name no file, for a run on another machine.
    pub(super) fn arguments(&self) -> Vec<String> {
        let mut arguments = vec![
            format!("--max-pause={}ms", self.max_pause.as_millis()),
            format!(
                "--why={}",
                self.why.clone().unwrap_or_else(quorate_output::default_reason)
            ),
        ];
        arguments.extend(self.from.iter().map(|address| format!("--from={address}")));
        arguments.extend(self.source_user.iter().map(|user| format!("--source-user={user}")));
        for (flag, is_set) in [
            ("--restart", self.restart),
            ("--cutover", self.cutover),
            ("--old-failover-off", self.old_failover_off),
            ("--follow-back", self.back.follow_back),
            ("--revert", self.back.revert),
        ] {
            arguments.extend(is_set.then(|| flag.to_owned()));
        }
        arguments
    }

    pub(super) fn source_password(&self) -> Result<String, Problem> {
        password(self.source_password_file.as_deref(), "--source-password-file")
    }

    pub(super) const fn is_requested(&self) -> bool {
        self.from.is_some()
            || self.source_user.is_some()
            || self.backup.is_some()
            || self.cutover
            || self.restart
            || self.is_reverse()
    }

    fn tier(&self, global: &Global) -> anyhow::Result<Endpoint> {
        let lab = match &global.lab {
            Some(directory) => Some(Inventory::require(&LabDir::at(directory)?)?),
            None => None,
        };
        let routers = lab.iter().flat_map(|lab| &lab.routers);
        let mut routers = routers.filter(|router| router.cluster.is_none() || router.cluster == global.cluster);
        let address = self
            .to
            .clone()
            .or_else(|| routers.find_map(|router| router.tunnel.parse().ok()));
        let address = address
            .ok_or_else(|| Problem::usage("--to is missing", "give the address of a router's tunnel listener"))?;
        let password = match (&self.admin_password_file, &lab) {
            (None, Some(lab)) => lab.accounts.admin.password.clone(),
            (file, _) => password(file.as_deref(), "--admin-password-file")?,
        };
        Ok(Endpoint {
            address,
            user: "admin".to_owned(),
            password,
        })
    }

    /// Returns the source's endpoint, and any warnings from finding it.
    async fn source(
        &self,
        tier: &Endpoint,
        maxscale: Option<&Translation>,
    ) -> Result<(Endpoint, Vec<String>), Problem> {
        let user = self.source_user.as_ref();
        let user = user.ok_or_else(|| {
            Problem::usage(
                "--source-user is missing",
                "name an account on the source with ALL PRIVILEGES",
            )
        })?;
        let password = self.source_password()?;
        let endpoint = |address: Address| Endpoint {
            address,
            user: user.clone(),
            password: password.clone(),
        };
        let known = match &self.from {
            Some(address) => Some(address.clone()),
            None => Migration::stored_source(tier).await.map_err(problem)?,
        };
        match (known, maxscale) {
            (Some(address), _) => Ok((endpoint(address), Vec::new())),
            (None, Some(maxscale)) => {
                let servers: Result<Vec<_>, String> = maxscale
                    .servers
                    .values()
                    .map(|address| address.parse().map(endpoint))
                    .collect();
                let servers = servers.map_err(|error| {
                    Problem::usage(
                        format!("a MaxScale server's address is invalid: {error}"),
                        "give --from",
                    )
                })?;
                find_primary(servers).await.map_err(problem)
            }
            (None, None) => Err(Problem::usage(
                "no migration has started in this tier",
                "give --from HOST:PORT",
            )),
        }
    }

    fn check_automation(&self, maxscale: Option<&Translation>, preflight: &mut Preflight) {
        if self.cutover && !self.old_failover_off {
            let obstacle = "the old failover automation could promote a replica of the fenced source; turn it off and pass --old-failover-off";
            preflight.obstacles.push(obstacle.to_owned());
        }
        let list = if self.cutover {
            &mut preflight.obstacles
        } else {
            &mut preflight.warnings
        };
        for parameter in maxscale.iter().flat_map(|maxscale| &maxscale.automation) {
            list.push(format!("MaxScale has {parameter} enabled; disable it in the file and with `maxctrl alter monitor` before the cutover"));
        }
    }
}

pub(super) async fn run(
    console: Console,
    global: &Global,
    options: &LiveOptions,
    maxscale: Option<&Translation>,
    dry_run: bool,
) -> anyhow::Result<Exit> {
    let tier = options.tier(global)?;
    let (updates, received) = mpsc::channel(UPDATES_MAX);
    let (source, warnings) = options.source(&tier, maxscale).await?;
    let client = connect::client(global)?;
    let migration = Migration {
        source,
        tier,
        disks: disks(&client).await.unwrap_or_default(),
        backup: options.backup.clone(),
        restart: options.restart,
        back: options.is_reverse(),
        cutover: (options.cutover || options.back.revert).then_some(options.max_pause),
        updates,
        activity: watch::Sender::default(),
        cancel: CancellationToken::new(),
    };
    let audit = Audit {
        client,
        why: options.why.clone().unwrap_or_else(quorate_output::default_reason),
    };
    let mut preflight = migration.check().await.map_err(problem)?;
    preflight.warnings.extend(warnings);
    options.check_automation(maxscale, &mut preflight);
    if dry_run || !preflight.obstacles.is_empty() {
        return print_preflight(console, &preflight);
    }
    for warning in &preflight.warnings {
        console.remark(format_args!("warning: {warning}"));
    }
    let (action, way) = (options.action(), if migration.back { "to" } else { "from" });
    audit
        .record(&format!("{action} {way} {} requested", migration.source.address))
        .await
        .map_err(quorate_output::api::problem)?;
    let outcome = execute(console, migration, received, &audit).await?;
    if console.json {
        console.document(&outcome)?;
    } else {
        print_outcome(console, &outcome, options.is_reverse());
    }
    Ok(Exit::Ok)
}

async fn disks(client: &Client) -> Option<BTreeMap<String, DiskSpace>> {
    let mut clusters = client.status().await.ok()?.clusters;
    let nodes = clusters.pop().filter(|_| clusters.is_empty())?.nodes.into_iter();
    Some(
        nodes
            .filter_map(|it| {
                Some((
                    it.id,
                    DiskSpace {
                        size: it.disk_size_bytes?,
                        free: it.disk_free_bytes?,
                    },
                ))
            })
            .collect(),
    )
}

fn print_outcome(console: Console, outcome: &Outcome, back: bool) {
    let (result, next) = if back {
        (
            "the source is open and has every transaction of the tier, at its GTID",
            "the tier stays closed; point the applications at the source, and turn its failover automation on",
        )
    } else {
        (
            "the tier is open and has every transaction up to the source's final GTID",
            "the source stays fenced; point the applications at their routers and run `quorate doctor`",
        )
    };
    console.line(format!("{result} '{}'", outcome.final_gtid));
    if let Some(pause_ms) = outcome.pause_ms {
        console.line(format!("writes paused for {pause_ms} ms"));
    }
    console.line(next);
}

/// Runs the migration and reports on it. A signal cancels it instead of ending the process, so that it can unfence.
async fn execute(
    console: Console,
    migration: Migration,
    mut updates: mpsc::Receiver<Update>,
    audit: &Audit,
) -> anyhow::Result<Outcome> {
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let mut hangup = signal(SignalKind::hangup())?;
    let (cancel, mut activity, cutover) = (
        migration.cancel.clone(),
        migration.activity.subscribe(),
        migration.cutover.is_some(),
    );
    let report = async {
        let mut progress = Progress::new(console);
        loop {
            tokio::select! {
                biased;
                _ = interrupt.recv() => cancel.cancel(),
                _ = terminate.recv() => cancel.cancel(),
                // Following continues when the terminal closes.
                _ = hangup.recv(), if cutover => cancel.cancel(),
                update = updates.recv() => match update {
                    None => return progress.done(),
                    Some(Update::Notice(text)) if console.json => console.remark(text),
                    Some(Update::Notice(text)) => progress.milestone(text),
                    Some(Update::Step(text)) => {
                        progress.milestone(&text);
                        if let Err(error) = audit.record(&text).await {
                            console.remark(format_args!("warning: this step is missing from the event log: {error}"));
                        }
                    }
                },
                Ok(()) = activity.changed() => progress.stage(activity.borrow_and_update().as_str()),
            }
        }
    };
    let (outcome, ()) = tokio::join!(Box::pin(migration.run()), Box::pin(report));
    Ok(outcome.map_err(problem)?)
}

struct Audit {
    client: Client,
    why: String,
}

impl Audit {
    async fn record(&self, what: &str) -> Result<(), ClientError> {
        let request = AdoptEventRequest {
            cluster: None,
            what: what.chars().take(EVENT_CHARS).collect(),
            why: self.why.clone(),
        };
        self.client.adopt_event(&request).await.map(drop)
    }
}

fn print_preflight(console: Console, preflight: &Preflight) -> anyhow::Result<Exit> {
    if console.json {
        console.document(preflight)?;
    } else {
        for (kind, items) in [("warning", &preflight.warnings), ("obstacle", &preflight.obstacles)] {
            for item in items {
                console.line(format!("{kind}: {item}"));
            }
        }
        console.line(format!("obstacles: {}; nothing was changed", preflight.obstacles.len()));
    }
    Ok(if preflight.obstacles.is_empty() {
        Exit::Ok
    } else {
        Exit::Refused
    })
}

fn password(file: Option<&Path>, flag: &str) -> Result<String, Problem> {
    let file =
        file.ok_or_else(|| Problem::usage(format!("{flag} is missing"), "give a file that contains the password"))?;
    match read_text(file)?.trim_end_matches(['\r', '\n']) {
        "" => Err(Problem::usage(
            format!("`{}` is empty", file.display()),
            "use an account with a password",
        )),
        password => Ok(password.to_owned()),
    }
}

fn problem(error: quorate_adopt::Error) -> Problem {
    let exit = if error.kind == ErrorKind::Refused {
        Exit::Refused
    } else {
        Exit::Failure
    };
    Problem::new(error.problem, error.remedy).exiting(exit)
}
