//! `platform check`: reads the cluster for the preflight checks, and prints their findings.

use clap::builder::PossibleValuesParser;
use quorate_output::{Console, Exit, Tone, fields};
use serde_json::Value;

use super::installation::{Installation, secret};
use super::{Target, admission};
use crate::install::kubectl::Kubectl;
use crate::install::preflight::{Check, Finding, RESOURCES, Site};
use crate::install::upgrade;
use crate::kubernetes::addons;
use crate::kubernetes::addons::COREDNS;
use crate::kubernetes::inspect::{find, items, name, namespace, text};
use crate::site::quorate_yaml::Values;
use crate::site::quorate_yaml::load;

#[derive(Debug, Clone, clap::Args)]
#[group(skip)]
pub(super) struct Options {
    #[command(flatten)]
    pub(super) target: Target,
    /// Checks to leave out, such as `images` if the nodes pull from a registry
    #[arg(long, value_name = "CHECK", value_delimiter = ',', value_parser = PossibleValuesParser::new(Check::ALL.map(Check::name)))]
    skip: Vec<String>,
}

pub(super) async fn run(console: Console, options: &Options) -> anyhow::Result<Exit> {
    options.warn(console)?;
    let mut installation = Installation::load(&options.target.dir).await?;
    upgrade::preflight::prepare(&installation.kubectl, &installation.values, &mut installation.objects).await?;
    let findings = options.findings(&installation).await?;
    options.print(console, &findings)?;
    Ok(if findings.iter().any(Finding::blocks) {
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

    pub(super) async fn findings(&self, installation: &Installation) -> anyhow::Result<Vec<Finding>> {
        let Installation { values, kubectl, .. } = installation;
        let version: Value = serde_json::from_str(&kubectl.run(&["get", "--raw", "/version"], &[]).await?)?;
        let system = Kubectl::new(addons::NAMESPACE);
        let mut present = kubectl.objects(&["get", RESOURCES, "--all-namespaces"], &[]).await?;
        present.extend(system.get("configmap", COREDNS).await?);
        let mut wanted = [&installation.objects[..], &installation.addons[..]].concat();
        let mut findings = missing_secrets(installation).await?;
        if let Some(settings) = addons::directory::coredns(values) {
            let deployment = system.get("deployment", COREDNS).await?.unwrap_or_default();
            if items(&deployment["spec"]["template"]["spec"]["volumes"])
                .iter()
                .any(|it| it["name"] == "config-volume")
            {
                wanted.extend(installation.patch_coredns(settings, true).await?);
            } else {
                let problem = "the cluster does not have kubeadm's Deployment kube-system/coredns";
                findings.push(Check::Dns.blocker(problem, "remove platform.addons.coredns"));
            }
        }
        let site = Site {
            version: text(&version["gitVersion"]),
            cluster_domain: &values.cluster_domain,
            present: &present,
            wanted: &wanted,
            has_open_volume_servers: values.seaweedfs.iter().any(|it| !it.encrypt_content),
        };
        findings.extend(site.findings());
        findings.extend(installation.existing.iter().map(|it| {
            let problem = format!(
                "platform.addons.{}: the cluster's own {} is used instead",
                it.addon, it.found
            );
            Check::Dependencies.warning(problem, "no action is needed; it keeps its own settings")
        }));
        if !self.skips(Check::Admission) {
            let objects = installation.addons.iter().chain(&installation.objects);
            findings.extend(
                admission::check(kubectl, &Vec::from_iter(objects.filter_map(|it| site.for_dry_run(it)))).await?,
            );
        }
        findings.retain(|it| !self.skips(it.check));
        Ok(findings)
    }

    pub(super) fn print(&self, console: Console, findings: &[Finding]) -> anyhow::Result<()> {
        if console.json {
            return console.document(&findings);
        }
        let mut rows = Vec::new();
        for check in Check::ALL {
            let mut own = findings.iter().filter(|it| it.check == check).peekable();
            if self.skips(check) {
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
        Ok(())
    }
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
