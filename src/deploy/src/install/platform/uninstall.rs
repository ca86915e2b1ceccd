//! `platform uninstall`: removes the objects in reverse order. Namespaces, add-ons, backups and their key always stay.

use std::io::{self, BufRead as _, Read as _};

use quorate_output::{Console, Exit, Problem};
use serde_json::Value;

use super::installation::{Installation, secret};
use super::options::{Target, Timeout};
use super::step::Step;
use super::wait::Waiter;
use crate::install::secret_storage;
use crate::install::stage::Stage;
use crate::install::upgrade;
use crate::kubernetes::inspect::{items, kind, name, namespace};
use crate::site::quorate_yaml::load;

/// Longer than any namespace.
const ANSWER_MAX_BYTES: u64 = 256;

#[derive(Debug, Clone, clap::Args)]
pub(super) struct Options {
    #[command(flatten)]
    target: Target,
    /// Also delete the volume claims and the generated Secrets; asks for the tier's name
    #[arg(long)]
    delete_data: bool,
    /// The tier's name, which is its namespace, instead of the prompt
    #[arg(long, value_name = "NAME", requires = "delete_data")]
    confirm: Option<String>,
    #[command(flatten)]
    timeout: Timeout,
}

pub(super) async fn run(console: Console, options: &Options) -> anyhow::Result<Exit> {
    let target = &options.target;
    if options.delete_data && !target.dry_run {
        confirm(
            console,
            &load::read_existing(&target.dir)?.namespace,
            options.confirm.as_deref(),
        )?;
    }
    let mut installation = Installation::load(&target.dir).await?;
    // Refuses the directory of another tier, and one that would leave workloads behind.
    upgrade::preflight::prepare(&installation.kubectl, &installation.values, &mut installation.objects).await?;
    let kubectl = &installation.kubectl;
    let mut groups = Vec::new();
    for stage in [Stage::Traffic]
        .into_iter()
        .chain(Stage::WITH_PODS.into_iter().rev())
        .chain([Stage::Configuration])
    {
        let mut objects = installation.stage(stage);
        // All tiers in a cluster share the PriorityClass.
        objects.retain(|it| !matches!(kind(it), "Secret" | "PersistentVolumeClaim" | "PriorityClass"));
        groups.push((stage.title(), kubectl.live(&objects).await?));
    }
    let mut kept = Vec::new();
    // The Secrets go last: volumes that remain after an interruption need their passwords.
    let data = [
        ("volume claims", claims(&installation).await?),
        ("Secrets", secrets(&installation).await?),
    ];
    let summary = if options.delete_data {
        groups.extend(data);
        "uninstalled with claims and Secrets. Backups are kept, and so are the files of volumes that `kubectl get pv` shows as Released"
    } else {
        kept.extend(
            data.iter()
                .flat_map(|(_, objects)| objects)
                .map(|it| Step::on("keep", it)),
        );
        "uninstalled. Volumes and Secrets are kept, and `quorate platform install` uses them again"
    };
    if !target.dry_run {
        let waiter = Waiter {
            console,
            kubectl,
            timeout: options.timeout,
        };
        for (title, objects) in &groups {
            waiter.delete(title, objects).await?;
        }
    }
    let deleted = groups
        .iter()
        .flat_map(|(_, objects)| objects)
        .map(|it| Step::on("delete", it));
    target.report(console, &Vec::from_iter(deleted.chain(kept)), summary)
}

fn confirm(console: Console, tier: &str, given: Option<&str>) -> anyhow::Result<()> {
    let mut typed = String::new();
    if given.is_none() {
        console.remark(format_args!(
            "This deletes all databases, objects and models of the tier `{tier}`. Type its name to continue:"
        ));
        io::stdin().lock().take(ANSWER_MAX_BYTES).read_line(&mut typed)?;
    }
    let answer = given.unwrap_or(&typed).trim();
    if answer != tier {
        let problem = format!("{answer:?} is not the tier's name; nothing was deleted");
        return Err(Problem::new(problem, format!("type `{tier}`, or omit --delete-data"))
            .exiting(Exit::Refused)
            .into());
    }
    Ok(())
}

async fn claims(installation: &Installation) -> anyhow::Result<Vec<Value>> {
    let mut claims = installation
        .kubectl
        .objects(&["get", "persistentvolumeclaims", "--all-namespaces"], &[])
        .await?;
    claims.retain(|claim| installation.objects.iter().any(|object| owns(object, claim)));
    Ok(claims)
}

async fn secrets(installation: &Installation) -> anyhow::Result<Vec<Value>> {
    let generated = secret_storage::generated(&installation.values);
    installation
        .kubectl
        .live(&Vec::from_iter(
            generated.iter().map(|(within, name)| secret(within, name)),
        ))
        .await
}

/// Whether the object is this claim, or a StatefulSet that created it.
fn owns(object: &Value, claim: &Value) -> bool {
    let from_template = items(&object["spec"]["volumeClaimTemplates"]).iter().any(|template| {
        let ordinal = name(claim).strip_prefix(&format!("{}-{}-", name(template), name(object)));
        ordinal.is_some_and(|it| it.parse::<u32>().is_ok())
    });
    namespace(object) == namespace(claim)
        && (from_template || (kind(object), name(object)) == (kind(claim), name(claim)))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn claims_of_other_workloads_are_not_deleted() {
        let set = json!({
            "kind": "StatefulSet", "metadata": {"name": "redis", "namespace": "tier"},
            "spec": {"replicas": 6, "volumeClaimTemplates": [{"metadata": {"name": "data"}}]},
        });
        for (namespace, name, expected) in [
            ("tier", "data-redis-0", true),
            ("tier", "data-redis-7", true),
            ("other", "data-redis-0", false),
            ("tier", "data-redis-old-0", false),
            ("tier", "redis", false),
            ("tier", "backups", false),
        ] {
            let claim = json!({"kind": "PersistentVolumeClaim", "metadata": {"name": name, "namespace": namespace}});
            assert_eq!(owns(&set, &claim), expected, "{namespace}/{name}");
        }
    }
}
