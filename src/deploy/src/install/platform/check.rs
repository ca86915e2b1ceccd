//! `platform check`: reads the cluster for the preflight checks, and prints their findings.

use clap::builder::PossibleValuesParser;
use quorate_output::{Console, Exit, Tone, fields, table};
use serde_json::{Value, json};

use super::admission;
use super::installation::{Installation, secret};
use super::options::Target;
use crate::install::kubectl::Kubectl;
use crate::install::preflight::{self, Check, ClusterState, Finding, NodeLoad, RESOURCES, Report, Severity};
use crate::install::upgrade;
use crate::kubernetes::addons;
use crate::kubernetes::addons::COREDNS;
use crate::kubernetes::inspect::{find, is_workload, items, kind, name, namespace, text};
use crate::site::quorate_yaml::Values;
use crate::site::quorate_yaml::load;

#[derive(Debug, Clone, clap::Args)]
#[group(skip)]
pub(super) struct Options {
    #[command(flatten)]
    pub(super) target: Target,
    /// Checks to leave out, such as `images` if the nodes pull from a registry. Without `eviction`, evictions are only warnings
    #[arg(long, value_name = "CHECK", value_delimiter = ',', value_parser = PossibleValuesParser::new(Check::ALL.map(Check::name)))]
    skip: Vec<String>,
}

pub(super) async fn run(console: Console, options: &Options) -> anyhow::Result<Exit> {
    options.warn(console)?;
    let mut installation = Installation::load(&options.target.dir).await?;
    upgrade::preflight::prepare(&installation.kubectl, &installation.values, &mut installation.objects).await?;
    let report = options.report(&installation).await?;
    options.print(console, &report)?;
    Ok(if report.findings.iter().any(Finding::blocks) {
        Exit::Refused
    } else {
        Exit::Ok
    })
}

impl Options {
    fn skips(&self, check: Check) -> bool {
        self.skip.iter().any(|it| it == check.name())
    }

    /// Prints the likely mistakes in `quorate.yaml`.
    pub(super) fn warn(&self, console: Console) -> anyhow::Result<()> {
        for warning in load::warnings(&self.target.dir)? {
            console.remark(format_args!("warning: {warning}"));
        }
        Ok(())
    }

    pub(super) async fn report(&self, installation: &Installation) -> anyhow::Result<Report> {
        let Installation { values, kubectl, .. } = installation;
        let version: Value = serde_json::from_str(&kubectl.run(&["get", "--raw", "/version"], &[]).await?)?;
        let system = Kubectl::new(addons::NAMESPACE);
        let mut present = kubectl.objects(&["get", RESOURCES, "--all-namespaces"], &[]).await?;
        present.extend(system.get("configmap", COREDNS).await?);
        let mut wanted = [&installation.objects[..], &installation.addons[..]].concat();
        let mut restarted = restarted(kubectl, &wanted).await?;
        let mut findings = missing_secrets(installation).await?;
        if let Some(settings) = addons::directory::coredns(values) {
            let deployment = system.get("deployment", COREDNS).await?.unwrap_or_default();
            if items(&deployment["spec"]["template"]["spec"]["volumes"])
                .iter()
                .any(|it| it["name"] == "config-volume")
            {
                let patched = installation.patch_coredns(settings, true).await?;
                restarted.extend(Some(deployment).filter(|it| has_other_template(it, &patched)));
                wanted.extend(patched);
            } else {
                let problem = "the cluster does not have kubeadm's Deployment kube-system/coredns";
                findings.push(Check::Dns.blocker(problem, "remove platform.addons.coredns"));
            }
        }
        let cluster = ClusterState {
            version: text(&version["gitVersion"]),
            cluster_domain: &values.cluster_domain,
            present: &present,
            wanted: &wanted,
            restarted: &restarted,
            has_open_volume_servers: values.seaweedfs.iter().any(|it| !it.encrypt_content),
        };
        let mut report = preflight::check(cluster);
        findings.append(&mut report.findings);
        findings.extend(installation.existing.iter().map(|it| {
            let problem = format!(
                "platform.addons.{}: the cluster's own {} is used instead",
                it.addon, it.found
            );
            Check::Dependencies.warning(problem, "no action is needed; it keeps its own settings")
        }));
        if !self.skips(Check::Admission) {
            let objects = installation.addons.iter().chain(&installation.objects);
            let objects = Vec::from_iter(objects.filter_map(|it| preflight::for_dry_run(cluster, it)));
            findings.extend(admission::check(kubectl, &objects).await?);
        }
        report.findings = self.without_skipped(findings);
        Ok(report)
    }

    /// No flag hides an eviction: skipping that check only lets the install proceed.
    fn without_skipped(&self, mut findings: Vec<Finding>) -> Vec<Finding> {
        findings.retain(|it| it.check == Check::Eviction || !self.skips(it.check));
        for finding in findings.iter_mut().filter(|it| self.skips(it.check)) {
            finding.severity = Severity::Warning;
        }
        findings
    }

    pub(super) fn print(&self, console: Console, report: &Report) -> anyhow::Result<()> {
        let Report { findings, nodes } = report;
        if console.json {
            let findings = findings.iter().map(|it| json!(it));
            return console.document(&Vec::from_iter(findings.chain(nodes.iter().map(node_entry))));
        }
        let mut rows = Vec::new();
        for check in Check::ALL {
            let mut own = findings.iter().filter(|it| it.check == check).peekable();
            if self.skips(check) && own.peek().is_none() {
                rows.push((check.name(), "skipped".to_owned(), Tone::Plain));
            } else if own.peek().is_none() {
                rows.push((check.name(), "ok".to_owned(), Tone::Good));
            }
            while let Some(finding) = own.next() {
                let (label, tone) = if finding.blocks() {
                    ("BLOCKER", Tone::Bad)
                } else {
                    ("warning", Tone::Warning)
                };
                rows.push((check.name(), format!("{label}: {}", finding.problem), tone));
                if own.peek().is_none_or(|next| next.remedy != finding.remedy) {
                    rows.push(("", format!("hint: {}", finding.remedy), Tone::Plain));
                }
            }
        }
        console.line(fields(console, &rows));
        let header = ["node", "needs memory", "has memory", "needs CPU", "has CPU"];
        console.line(table(console, &header, nodes.iter().map(node_row).collect()));
        Ok(())
    }
}

fn node_row(node: &NodeLoad) -> Vec<(String, Tone)> {
    let (memory, cpu) = (node.memory_mib, node.cpu_millicores);
    let tone = |is_short| if is_short { Tone::Bad } else { Tone::Plain };
    vec![
        (node.name.clone(), Tone::Strong),
        (format!("{} MiB", memory.needs), tone(memory.needs > memory.has)),
        (format!("{} MiB", memory.has), Tone::Plain),
        (format!("{}m", cpu.needs), tone(cpu.needs > cpu.has)),
        (format!("{}m", cpu.has), Tone::Plain),
    ]
}

/// The JSON document is a list of findings, so a node's entry has their fields too.
fn node_entry(node: &NodeLoad) -> Value {
    json!({"check": Check::Nodes, "severity": "info", "problem": "", "remedy": "", "node": node})
}

/// The installed workloads among `objects` whose pod template would change.
async fn restarted(kubectl: &Kubectl, objects: &[Value]) -> anyhow::Result<Vec<Value>> {
    let servers = objects.iter().filter(|it| is_workload(it) && kind(it) != "Job");
    let mut servers = Vec::from_iter(servers.cloned());
    let mut live = kubectl.live(&servers).await?;
    if !live.is_empty() {
        servers.retain(|it| find(&live, it).is_some());
        let preview = kubectl.objects(&["apply", "--dry-run=server", "--filename", "-"], &servers);
        // The admission check reports a refusal. Without a preview, every workload counts as changed.
        let next = preview.await.unwrap_or_default();
        live.retain(|it| has_other_template(it, &next));
    }
    Ok(live)
}

fn has_other_template(live: &Value, next: &[Value]) -> bool {
    find(next, live).is_none_or(|it| it["spec"]["template"] != live["spec"]["template"])
}

async fn missing_secrets(installation: &Installation) -> anyhow::Result<Vec<Finding>> {
    let required = user_secrets(&installation.values);
    let live = installation.kubectl.live(&required).await?;
    let missing = required.iter().filter(|it| find(&live, it).is_none()).map(|it| {
        let problem = format!(
            "quorate.yaml names the Secret {}/{}, which does not exist",
            namespace(it),
            name(it)
        );
        Check::Dependencies.blocker(problem, "create the namespace and the Secret first")
    });
    Ok(missing.collect())
}

/// The Secrets that the user provides. The install creates the backup key's Secret itself.
fn user_secrets(values: &Values) -> Vec<Value> {
    let mut in_tier = Vec::from_iter(values.seaweedfs.iter().filter_map(|it| it.store_secret.as_ref()));
    if let Some(s3) = values.backup.as_ref().and_then(|it| it.s3.as_ref()) {
        in_tier.push(&s3.credentials_secret);
        in_tier.extend(s3.ca_secret.as_ref());
    }
    let mut secrets = Vec::from_iter(in_tier.into_iter().map(|it| secret(&values.namespace, it)));
    if let Some(platform) = &values.platform {
        let tls = platform.ingress.as_ref().and_then(|it| it.tls_secret.as_ref());
        secrets.extend(tls.map(|it| secret(&platform.namespace, it)));
        let alerts = platform
            .monitoring
            .as_ref()
            .and_then(|it| it.alertmanager_secret.as_ref());
        secrets.extend(alerts.map(|it| secret(&values.namespace, it)));
        let logs = platform
            .addons
            .fluent_bit
            .as_ref()
            .and_then(|it| it.env_secret.as_ref());
        secrets.extend(logs.map(|it| secret(addons::NAMESPACE, it)));
    }
    secrets
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_skipped_check_hides_an_eviction() {
        let remaining = |skip: &[Check]| {
            let options = Options {
                target: Target {
                    dir: ".".into(),
                    dry_run: false,
                },
                skip: skip.iter().map(|it| it.name().to_owned()).collect(),
            };
            let findings = options.without_skipped(Check::ALL.map(|it| it.blocker("", "")).into());
            Vec::from_iter(findings.iter().map(|it| (it.check, it.severity)))
        };
        let others = Vec::from_iter(Check::ALL.into_iter().filter(|it| *it != Check::Eviction));
        assert_eq!(remaining(&others), [(Check::Eviction, Severity::Blocker)]);
        assert_eq!(remaining(&Check::ALL), [(Check::Eviction, Severity::Warning)]);
    }
}
