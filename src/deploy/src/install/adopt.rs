//! `adopt --kubernetes`: runs the migration in a pod, prints its log, and exits as it does.
//!
//! The pod outlives a lost terminal. Repeating the command attaches to it again.

use std::path::Path;
use std::time::Duration;

use anyhow::Context as _;
use quorate_output::{Console, Exit, Problem};
use serde_json::Value;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{Instant, sleep};

use super::kubectl::Kubectl;
use crate::kubernetes::Adoption;
use crate::kubernetes::inspect::name;
use crate::site::quorate_yaml::load;

const POLL: Duration = Duration::from_secs(1);
/// How long the pod may take to start, or stay unreachable.
const UNREACHABLE_MAX: Duration = Duration::from_secs(300);

/// Runs `adoption` in the tier of the folder `dir`. An interrupt stops the pod.
pub async fn run(console: Console, dir: &Path, adoption: &Adoption) -> anyhow::Result<Exit> {
    let values = load::read_existing(dir)?;
    let (kubectl, wanted) = (Kubectl::new(&values.namespace), adoption.pod(&values)?);
    let mut pod = Pod {
        kubectl,
        name: name(&wanted).to_owned(),
        printed: None,
    };
    let (mut interrupt, mut terminate) = (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?);
    match pod
        .kubectl
        .get("pod", &pod.name)
        .await?
        .filter(|it| state(it).get("running").is_some())
    {
        Some(running) if arguments(&running) != arguments(&wanted) => {
            let remedy = format!("stop it with `kubectl delete pod -n {} {}`", values.namespace, pod.name);
            return Err(
                Problem::new(format!("pod {} is running with other options", pod.name), remedy)
                    .exiting(Exit::Refused)
                    .into(),
            );
        }
        Some(_) => console.remark(format_args!("attaching to pod {}", pod.name)),
        None => {
            console.remark(format_args!("starting pod {}", pod.name));
            pod.delete("--wait=true").await?;
            let created = pod.kubectl.objects(&["create", "--filename", "-"], &[wanted]).await?;
            let secret = adoption.secret(created.first().context("kubectl did not print the new pod")?);
            pod.kubectl.run(&["create", "--filename", "-"], &[secret]).await?;
        }
    }
    let exit = tokio::select! {
        exit = pod.watch(console) => Some(exit?),
        _ = interrupt.recv() => None,
        _ = terminate.recv() => None,
    };
    // Applications may be waiting for this command to end, and the migration's result stands either way.
    if let Err(error) = pod
        .delete(if exit.is_some() { "--wait=false" } else { "--wait=true" })
        .await
    {
        console.remark(format_args!("warning: {error}"));
    }
    Ok(exit.ok_or_else(|| Problem::new("the migration was interrupted", "repeat the command to resume"))?)
}

struct Pod {
    kubectl: Kubectl,
    name: String,
    /// The time of the last line that was printed, and the number of printed lines with that time.
    printed: Option<(jiff::Timestamp, usize)>,
}

impl Pod {
    async fn delete(&self, wait: &str) -> anyhow::Result<()> {
        let command = [
            "delete",
            "pod,secret",
            &self.name,
            "--namespace",
            self.kubectl.namespace(),
            "--ignore-not-found",
            wait,
        ];
        self.kubectl.run(&command, &[]).await.map(drop)
    }

    async fn watch(&mut self, console: Console) -> anyhow::Result<Exit> {
        let mut last_contact = Instant::now();
        while last_contact.elapsed() < UNREACHABLE_MAX {
            sleep(POLL).await;
            let Ok(found) = self.kubectl.get("pod", &self.name).await else {
                continue;
            };
            let pod = found.ok_or_else(|| {
                Problem::new(format!("pod {} was deleted", self.name), "repeat the command to resume")
            })?;
            if self.print_log(console).await.is_ok() && state(&pod).get("running").is_some() {
                last_contact = Instant::now();
            }
            match state(&pod)["terminated"]["exitCode"].as_u64() {
                Some(0) => return Ok(Exit::Ok),
                Some(1) => return Ok(Exit::Failure),
                Some(2) => return Ok(Exit::Usage),
                Some(3) => return Ok(Exit::Unreachable),
                Some(4) => return Ok(Exit::Refused),
                Some(6) => return Ok(Exit::NoQuorum),
                Some(_) => break,
                None => {}
            }
        }
        let remedy = format!(
            "see `kubectl describe pod -n {} {}`, then repeat the command",
            self.kubectl.namespace(),
            self.name
        );
        Err(Problem::new(
            format!("pod {} was killed, has not started, or cannot be reached", self.name),
            remedy,
        )
        .into())
    }

    async fn print_log(&mut self, console: Console) -> anyhow::Result<()> {
        let (since, mut seen) = self.printed.unwrap_or_default();
        let from = format!("--since-time={since}");
        let command = [
            "logs",
            &self.name,
            "--namespace",
            self.kubectl.namespace(),
            "--container",
            Adoption::CONTAINER,
            "--timestamps",
            &from,
        ];
        let log = self.kubectl.run(&command, &[]).await?;
        for (time, text) in log.lines().filter_map(|line| line.split_once(' ')) {
            let time: jiff::Timestamp = time.parse()?;
            if time == since && seen > 0 {
                seen -= 1;
            } else if time >= since {
                console.line(text);
                let count = self
                    .printed
                    .filter(|(last, _)| *last == time)
                    .map_or(0, |(_, count)| count);
                self.printed = self.printed.max(Some((time, count + 1)));
            }
        }
        Ok(())
    }
}

fn container(list: &Value) -> &Value {
    list.as_array()
        .into_iter()
        .flatten()
        .find(|it| it["name"] == Adoption::CONTAINER)
        .unwrap_or(&Value::Null)
}

fn state(pod: &Value) -> &Value {
    &container(&pod["status"]["containerStatuses"])["state"]
}

/// The container's arguments without `--why`, which contains the operator's user and host and must not prevent
/// reattaching.
fn arguments(pod: &Value) -> Vec<&str> {
    let all = container(&pod["spec"]["containers"])["args"]
        .as_array()
        .into_iter()
        .flatten();
    all.filter_map(Value::as_str)
        .filter(|it| !it.starts_with("--why="))
        .collect()
}
