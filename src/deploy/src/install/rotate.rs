//! `quorate secrets rotate`: moves secrets through the stages of [`crate::secrets`], and installs each stage.
//!
//! Invariant: a secret enters the next stage only after the present one was installed everywhere. Installing is
//! idempotent, so an interrupted command continues when it is repeated.

mod hosts;
mod kubernetes;
mod restarts;
mod site;

use std::path::Path;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use quorate_api::rest::{NodeStateView, Service, StatusView};
use quorate_api::rotation::{Rotation, RotationStage};
use quorate_output::{Console, Exit, Problem, Progress};
use serde_json::json;
use tokio::time::{Instant, sleep};

pub use self::site::RotateOptions;
use self::site::{Site, lock};
use super::upgrade::is_on_hosts;
use crate::secrets::state::State;
use crate::secrets::{Entry, Kind, SecretSet};

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// A kubelet that ignores the request to refresh a pod's Secrets does so by itself within two minutes.
const RELOAD_MAX: Duration = Duration::from_secs(150);
/// The number of outdated components that a refusal names.
const NAMED_MAX: usize = 5;

struct Rotate<'a, S> {
    console: Console,
    options: &'a RotateOptions,
    site: S,
    chosen: Vec<Entry>,
}

/// Starts or finishes a rotation.
pub fn run(console: Console, options: RotateOptions) -> LocalBoxFuture<'static, anyhow::Result<Exit>> {
    Box::pin(async move {
        let _lock = options.dir.is_dir().then(|| lock(&options.dir)).transpose()?;
        if is_on_hosts(&options.dir) {
            let site = hosts::OnHosts::open(console, &options).await?;
            Box::pin(rotate(console, &options, site)).await
        } else {
            let site = kubernetes::OnKubernetes::open(console, &options).await?;
            Box::pin(rotate(console, &options, site)).await
        }
    })
}

async fn rotate(console: Console, options: &RotateOptions, site: impl Site) -> anyhow::Result<Exit> {
    let chosen = choose(site.entries(), options)?;
    check_hosts(&site, options.force).await?;
    let mut rotate = Rotate {
        console,
        options,
        site,
        chosen,
    };
    let states = rotate.site.edit(|dir| rotate.open(dir)).await?;
    let stages = Vec::from_iter(states.iter().map(State::stage));
    let is_complete = if options.finish {
        rotate.keep_unfinished(&states).await?;
        rotate.chosen.is_empty() || rotate.finish(&stages).await?
    } else {
        rotate.start(&stages).await?;
        false
    };
    let names = Vec::from_iter(rotate.chosen.iter().map(|it| it.name.as_str()));
    if console.json {
        console
            .document(&json!({"secrets": names, "finished": is_complete, "skipped_hosts": rotate.site.dead_hosts()}))?;
    } else {
        rotate.print(is_complete);
    }
    Ok(Exit::Ok)
}

/// A host may be left out only by force, and only if its servers are down. Running ones would refuse the new value.
async fn check_hosts(site: &impl Site, force: bool) -> anyhow::Result<()> {
    let Some(first) = site.dead_hosts().first() else {
        return Ok(());
    };
    let (what, remedy) = if force {
        let status = site.status().await?;
        let is_serving = |name: &&String| {
            let servers = status
                .site
                .iter()
                .filter_map(|it| it.host(name))
                .flat_map(|it| &it.servers);
            servers
                .into_iter()
                .any(|it| it.service <= Service::S3 && it.state == NodeStateView::Healthy)
        };
        let Some(name) = site.dead_hosts().iter().find(is_serving) else {
            return Ok(());
        };
        (
            format!("host {name} cannot be reached, but its servers are running"),
            "restore the access to it, or switch it off",
        )
    } else {
        let remedy = "check ssh or the node's state, and bring it back or replace it. If it is dead, add --force";
        (
            format!("host {first} cannot be reached, and would keep the old value"),
            remedy,
        )
    };
    Err(Problem::new(what, remedy).exiting(Exit::Refused).into())
}

fn choose(entries: Vec<Entry>, options: &RotateOptions) -> Result<Vec<Entry>, Problem> {
    let all = Vec::from_iter(entries.iter().map(|it| it.name.as_str()));
    let wanted = Vec::from_iter(options.names.iter().map(|it| it.strip_prefix("secrets/").unwrap_or(it)));
    let what = match wanted.iter().find(|it| !all.contains(it)) {
        Some(name) => format!("the site has no secret {name:?}"),
        None if wanted.is_empty() && !options.all => "no secret is named".to_owned(),
        None => {
            return Ok(entries
                .into_iter()
                .filter(|it| options.all || wanted.contains(&it.name.as_str()))
                .collect());
        }
    };
    Err(Problem::usage(
        what,
        format!("use --all, or any of: {}", all.join(", ")),
    ))
}

impl<S: Site> Rotate<'_, S> {
    /// The states of the chosen secrets. Only their files may have been changed by hand.
    fn open(&self, dir: &Path) -> anyhow::Result<Vec<State>> {
        let mut states = Vec::new();
        for entry in self.site.entries() {
            let is_chosen = self.chosen.iter().any(|it| it.name == entry.name);
            let state = match State::read(dir, &entry.name)? {
                Some(state) if is_chosen => state,
                _ => entry.open(dir)?,
            };
            states.extend(is_chosen.then_some(state));
        }
        Ok(states)
    }

    /// Drops the chosen secrets whose rotation is over, also at the supervisors. Refuses one that cannot be finished.
    async fn keep_unfinished(&mut self, states: &[State]) -> anyhow::Result<()> {
        let is_unstarted =
            |it: &State| it.stage() == Some(RotationStage::Preparing) || !(it.is_rotated() || self.options.all);
        if let Some((entry, _)) = self.chosen.iter().zip(states).find(|(_, state)| is_unstarted(state)) {
            let what = format!("`{}` has no new value that works everywhere", entry.name);
            return Err(Problem::new(what, "run the command without --finish first")
                .exiting(Exit::Refused)
                .into());
        }
        let (status, mut states) = (self.site.status().await?, states.iter());
        let is_reported = |name: &str| {
            status
                .site
                .iter()
                .flat_map(|it| &it.rotations)
                .any(|it| it.rotation.name == name)
        };
        self.chosen
            .retain(|it| states.next().and_then(State::stage).is_some() || is_reported(&it.name));
        Ok(())
    }

    async fn start(&self, stages: &[Option<RotationStage>]) -> anyhow::Result<()> {
        if stages.contains(&Some(RotationStage::Revoking)) && !self.options.force {
            let remedy = "repeat the command with --finish first";
            return Err(Problem::new("the previous rotation is not finished", remedy)
                .exiting(Exit::Refused)
                .into());
        }
        let prepare = |state: State, dir: &Path, name: &str| match state.stage() {
            None => state.prepare(dir, name),
            Some(RotationStage::Revoking) => state.advance().prepare(dir, name),
            Some(_) => Ok(state),
        };
        let prepared = self.change(prepare).await?;
        if stages.iter().any(|it| *it != Some(RotationStage::Switching)) {
            self.install("adding the new value to the servers", &prepared, true)
                .await?;
        }
        let switched = self.advance(RotationStage::Preparing).await?;
        self.install("moving Quorate's components to the new value", &switched, false)
            .await
    }

    /// Returns whether the rotation is over.
    async fn finish(&self, stages: &[Option<RotationStage>]) -> anyhow::Result<bool> {
        let current = self.change(|state, _, _| Ok(state)).await?;
        if stages.contains(&Some(RotationStage::Switching)) {
            self.install("checking that Quorate's components use the new value", &current, true)
                .await?;
        }
        let revoking = self.advance(RotationStage::Switching).await?;
        self.install("revoking the old value", &revoking, true).await?;
        // The rotation stays in `status` until the dead hosts' servers have forgotten the old value too.
        let is_complete = self.site.dead_hosts().is_empty();
        if is_complete {
            let ended = self.advance(RotationStage::Revoking).await?;
            self.install("recording the end of the rotation", &ended, false).await?;
        }
        if let Err(error) = self.site.back_up().await {
            self.console.remark(format_args!(
                "warning: no backup was started ({error}). Run `quorate backup create`, so that a restore gets the new value"
            ));
        }
        Ok(is_complete)
    }

    async fn advance(&self, from: RotationStage) -> anyhow::Result<SecretSet> {
        self.change(|state, _, _| {
            Ok(if state.stage() == Some(from) {
                state.advance()
            } else {
                state
            })
        })
        .await
    }

    /// Stores the next state of each chosen secret, and returns all secrets.
    async fn change(&self, next: impl Fn(State, &Path, &str) -> anyhow::Result<State>) -> anyhow::Result<SecretSet> {
        let change = |dir: &Path| {
            let mut states = Vec::new();
            for Entry { name, .. } in &self.chosen {
                let state = State::read(dir, name)?.map_or_else(|| State::open(dir, name), Ok)?;
                states.push((name, state.clone(), next(state, dir, name)?));
            }
            // Writing also restores a file that was changed by hand, unless no rotation would apply that change.
            for (name, _, state) in states
                .iter()
                .filter(|(_, before, after)| before.stage().is_some() || after.stage().is_some())
            {
                state.write(dir, name)?;
            }
            SecretSet::open(dir, self.site.entries())
        };
        self.site.edit(change).await
    }

    /// With `awaits_all`, every supervisor and router must report the stage. Otherwise one supervisor is enough.
    async fn install(&self, step: &str, secrets: &SecretSet, awaits_all: bool) -> anyhow::Result<()> {
        self.console.remark(step);
        self.site.install(secrets).await?;
        let (expected, deadline) = (secrets.rotations(), Instant::now() + RELOAD_MAX);
        let mut progress = Progress::new(self.console);
        loop {
            let status = self.site.status().await;
            let awaited = status.map_or_else(
                |error| Some(error.to_string()),
                |status| awaited(&status, &expected, &self.chosen, awaits_all && !self.options.force),
            );
            let Some(awaited) = awaited else {
                progress.done();
                return Ok(());
            };
            if Instant::now() >= deadline {
                progress.done();
                let remedy =
                    "give them the current files or Secrets, and repeat the command. --force continues without them";
                return Err(Problem::new(awaited, remedy).exiting(Exit::Refused).into());
            }
            progress.stage(format_args!("waiting: {awaited}"));
            sleep(POLL_INTERVAL).await;
        }
    }

    fn print(&self, is_complete: bool) {
        let names = Vec::from_iter(self.chosen.iter().map(|it| it.name.as_str()));
        let (list, dir) = (names.join(", "), self.options.dir.display());
        let arguments = if self.options.all {
            "--all".to_owned()
        } else {
            names.join(" ")
        };
        let finish = format!("quorate secrets rotate {dir} {arguments} --finish");
        let dead = self.site.dead_hosts().join(", ");
        self.console.line(match (self.options.finish, is_complete) {
            (true, _) if names.is_empty() => "no rotation is unfinished, so nothing was revoked".to_owned(),
            (true, true) => format!("revoked the old value of {list}"),
            (true, false) => format!(
                "revoked the old value of {list}, except on {dead}. Once that is back or replaced, run `{finish}`"
            ),
            (false, _) => format!(
                "the old and the new value of {list} both work. Move your clients to the new one, then run `{finish}`"
            ),
        });
        if !self.options.finish && self.chosen.iter().any(|it| matches!(it.kind, Kind::S3)) {
            self.console
                .remark("a new S3 key has a new access key id, such as app.2; see docs/secrets.md");
        }
    }
}

/// What has not yet happened, according to the supervisors.
fn awaited(status: &StatusView, expected: &[Rotation], chosen: &[Entry], awaits_all: bool) -> Option<String> {
    let reported = Vec::from_iter(status.site.iter().flat_map(|site| &site.rotations));
    if !reported.iter().map(|it| &it.rotation).eq(expected) {
        return Some(format!("supervisor {} does not have the new files", status.answered_by));
    }
    let mut own = reported
        .iter()
        .filter(|it| awaits_all && chosen.iter().any(|entry| entry.name == it.rotation.name));
    let behind = own.find(|it| !it.outdated.is_empty())?;
    let named = behind.outdated[..behind.outdated.len().min(NAMED_MAX)].join(", ");
    Some(format!(
        "{} components do not use the current files of `{}`: {named}",
        behind.outdated.len(),
        behind.rotation.name
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_router_with_the_old_value_holds_up_only_the_rotation_of_that_secret() {
        let rotation = json!({"name": "redis", "stage": "switching", "generation": 2, "used_by_routers": true, "outdated": ["r1"]});
        let site =
            json!({"hosts": [], "survival": "", "single_points": [], "consequences": [], "rotations": [rotation]});
        let status = json!({"answered_by": "s1", "from_leader": true, "clusters": [], "site": site});
        let (status, expected) = (
            serde_json::from_value(status).unwrap(),
            [serde_json::from_value(rotation).unwrap()],
        );
        let [redis, token] = ["redis", "token"].map(|name| [Entry::new(name, Kind::Redis)]);
        assert!(
            awaited(&status, &expected, &redis, true)
                .unwrap()
                .ends_with("`redis`: r1")
        );
        assert_eq!(
            [
                awaited(&status, &expected, &redis, false),
                awaited(&status, &expected, &token, true)
            ],
            [None, None]
        );
        assert!(awaited(&status, &[], &redis, false).unwrap().contains("s1"));
    }
}
