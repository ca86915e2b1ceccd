//! The declared accounts: each application's Secret, and the Jobs that create the users, databases and buckets.
//!
//! A sidecar serves one MariaDB cluster, so each cluster has a Job. The first one also applies Redis and S3.

use k8s_openapi::api::core::v1::Container;
use serde_json::Value;

use super::builders::{NONROOT, PRIVATE, digest, pod, read_only, secret_volume, strings, task_container, value, words};
use super::chart::Generated;
use super::files::Files;
use super::routers::sidecar;
use super::tier;
use crate::accounts::{Plan, variable_names, variables};
use crate::secrets::SecretSet;
use crate::site::accounts::Account;
use crate::site::quorate_yaml::accounts::Access;
use crate::site::quorate_yaml::layout::backup::router_groups;
use crate::site::quorate_yaml::layout::routers::ACCOUNT;
use crate::site::quorate_yaml::layout::{redis, seaweedfs};
use crate::site::quorate_yaml::{Sidecar, Values};

/// The name of the Secret with the plans, and the label and the start of the name of each Job.
pub(crate) const NAME: &str = "quorate-accounts";
/// The Jobs' main container.
pub(crate) const CONTAINER: &str = "accounts";
const DIR: &str = "/etc/quorate-accounts";

fn plan_file(group: &str) -> String {
    format!("plan.{group}.json")
}

/// A path in the root Secret cannot contain `_`.
fn variable_file(account: &Account, variable: &str) -> String {
    format!(
        "secrets/{}.{}",
        account.secret_name(),
        variable.to_lowercase().replace('_', "-")
    )
}

fn declarations(values: &Values) -> String {
    digest(&value(&values.accounts).to_string())
}

/// Adds the plans and the applications' variables to `files`.
pub(super) fn render(values: &Values, secrets: &SecretSet, files: &mut Files) -> anyhow::Result<()> {
    for (account, state) in secrets.accounts() {
        for (name, text) in variables(account, state) {
            files.put(variable_file(account, name), text);
        }
    }
    for (index, group) in router_groups(values).filter(|_| values.has_accounts) {
        let [mariadb, of_redis, of_s3] = values.endpoints(match values.sidecar {
            Sidecar::Native => Access::Tunnel,
            Sidecar::Classic => Access::Services,
        });
        let mut plan = Plan::new(declarations(values));
        for at in mariadb.into_iter().filter(|it| it.cluster == group) {
            plan.add_mariadb(secrets, at, &format!("{group}/admin"))?;
        }
        for at in of_redis.into_iter().filter(|_| index == 0) {
            let cluster = values.redis.iter().find(|it| it.name == at.cluster);
            plan.add_redis(
                secrets,
                at,
                &String::from_iter(cluster.map(|it| it.secret_file(redis::PASSWORD))),
            )?;
        }
        for (at, store) in of_s3.into_iter().zip(values.seaweedfs.iter()).filter(|_| index == 0) {
            plan.add_s3(secrets, at, &store.secret_file(seaweedfs::KEY))?;
        }
        files.put(format!("secrets/accounts/{}", plan_file(group)), plan.text()?);
    }
    Ok(())
}

/// The Secret with the plans, and those of the applications.
pub(super) fn secrets(values: &Values) -> Vec<Generated> {
    let plans = router_groups(values).map(|(_, group)| format!("secrets/accounts/{}", plan_file(group)));
    let own = values.declared_accounts().map(|account| Generated {
        namespace: account.rights.namespace.clone().filter(|it| *it != values.namespace),
        ..Generated::new(
            format!("quorate-account-{}", account.name),
            variable_names(&account).map(|name| format!("{name}={}", variable_file(&account, name))),
        )
    });
    values
        .has_accounts
        .then(|| Generated::new(NAME, plans))
        .into_iter()
        .chain(own)
        .collect()
}

pub(super) fn jobs(values: &Values) -> Vec<Value> {
    let groups = router_groups(values).filter(|_| values.has_accounts);
    groups.map(|(_, group)| job(values, group)).collect()
}

fn job(values: &Values, group: &str) -> Value {
    let (plan, declarations) = (
        format!("{DIR}/{}", plan_file(group)),
        format!("--declarations={}", declarations(values)),
    );
    let apply = Container {
        args: Some(words(&["secrets", "apply-accounts", &plan, &declarations])),
        volume_mounts: Some(vec![read_only("plans", DIR)]),
        termination_message_policy: Some("FallbackToLogsOnError".to_owned()),
        ..task_container(CONTAINER, &values.image)
    };
    let mut pod = pod(NONROOT, vec![apply], vec![secret_volume("plans", NAME, PRIVATE, None)]);
    if values.sidecar == Sidecar::Native {
        pod.service_account_name = Some(ACCOUNT.to_owned());
        sidecar::add(&mut pod, values, group);
        // A Job's router lives for seconds, and needs no host name.
        for router in pod.init_containers.iter_mut().flatten() {
            router.env = None;
        }
    }
    let mut job = tier::job(NAME, pod, &values.supervisor_pod);
    // The finished Job is deleted, so that it runs again if earlier declarations are restored.
    job.spec.get_or_insert_default().ttl_seconds_after_finished = Some(30);
    job.metadata.annotations = Some(strings(&[("argocd.argoproj.io/hook", "Sync")]));
    value(&job)
}
