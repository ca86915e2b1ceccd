//! Checks that run before an installation or upgrade changes anything.

use std::path::Path;

use quorate_output::{Exit, Problem};
use serde_json::{Value, json};

use crate::install::connect::kubernetes;
use crate::install::kubectl::Kubectl;
use crate::install::router_switch::superseded_by;
use crate::install::secret_storage;
use crate::kubernetes::COMPONENT;
use crate::kubernetes::PART_OF;
use crate::kubernetes::inspect;
use crate::kubernetes::workloads::{
    CACHE_PASSWORD, DATABASE_PASSWORD, OPERATOR_TOKEN, S3_KEY, S3_KEY_ID, SYNCER_TOKEN,
};
use crate::kubernetes::{registry, triton};
use crate::site::quorate_yaml::layout::files::OTHER_SUFFIX;
use crate::site::quorate_yaml::layout::redis::ROUTER_PASSWORD;
use crate::site::quorate_yaml::{SecretStorage, Values};

/// Fails if the manifests do not match the running deployment. If Helm installed the tier, adds its ownership metadata
/// to `objects`, without which Helm would later refuse to manage them.
pub(crate) async fn prepare(kubectl: &Kubectl, values: &Values, objects: &mut [Value]) -> anyhow::Result<()> {
    let mut present = kubectl
        .list("statefulsets,deployments,daemonsets", &format!("{PART_OF}=quorate"))
        .await?;
    // The platform and the add-ons may share the namespace, and their DaemonSets hold no data.
    present.retain(|it| it["kind"] != "DaemonSet" || inspect::name(it).ends_with("-router"));
    if let Some(platform) = &values.platform {
        let kubectl = Kubectl::new(&platform.namespace);
        present.extend(kubectl.list("statefulsets,deployments", COMPONENT).await?);
        refuse_foreign(&kubectl, objects).await?;
    }
    let secret = kubectl.get("secret", "quorate-supervisors").await?;
    for present in secret.iter().chain(&present) {
        if let Some((why, remedy)) = conflict(present, objects) {
            return Err(Problem::new(why, remedy).exiting(Exit::Refused).into());
        }
    }
    refuse_early_router_user(kubectl, values).await?;
    for name in ["meta.helm.sh/release-name", "meta.helm.sh/release-namespace"] {
        let Some(value) = present.iter().find_map(|it| it["metadata"]["annotations"].get(name)) else {
            continue;
        };
        for object in &mut *objects {
            object["metadata"]["annotations"][name] = value.clone();
            object["metadata"]["labels"]["app.kubernetes.io/managed-by"] = "Helm".into();
        }
    }
    Ok(())
}

/// Routers restart before the Redis servers, and could not log in as a user that those do not have yet.
async fn refuse_early_router_user(kubectl: &Kubectl, values: &Values) -> anyhow::Result<()> {
    for redis in values.redis.iter().filter(|it| it.has_router_user()) {
        let live = kubectl.get("secret", &format!("quorate-{}", redis.name)).await?;
        if live.is_some_and(|it| it["data"][ROUTER_PASSWORD].is_null()) {
            let why = format!(
                "the servers of the Redis cluster `{}` have no user for routers yet",
                redis.name
            );
            let remedy = "set `router_user: false` for it in quorate.yaml, and upgrade. Then you can set it to true";
            return Err(Problem::new(why, remedy).exiting(Exit::Refused).into());
        }
    }
    Ok(())
}

/// The platform shares its namespace with applications, which may already use a name such as `triton`.
async fn refuse_foreign(kubectl: &Kubectl, objects: &[Value]) -> anyhow::Result<()> {
    let namespace = kubectl.namespace();
    let mut wanted = Vec::from_iter(
        objects
            .iter()
            .filter(|it| inspect::namespace(it) == namespace && it["kind"] != "Secret")
            .cloned(),
    );
    wanted.extend(
        [triton::NAME, registry::NAME].map(
            |name| json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"namespace": namespace, "name": name}}),
        ),
    );
    let live = kubectl.live(&wanted).await?;
    let foreign = Vec::from_iter(live.iter().filter(|it| is_foreign(it)).map(inspect::reference));
    if foreign.is_empty() {
        return Ok(());
    }
    let problem = format!(
        "the platform needs names that another application uses in {namespace}: {}",
        foreign.join(", ")
    );
    let remedy = "rename those objects, or set another platform.namespace";
    Err(Problem::new(problem, remedy).exiting(Exit::Refused).into())
}

/// Secrets that were generated in the cluster have no labels, so their keys identify them.
fn is_foreign(live: &Value) -> bool {
    let known = [CACHE_PASSWORD, DATABASE_PASSWORD, OPERATOR_TOKEN, S3_KEY, SYNCER_TOKEN];
    let keys = Vec::from_iter(
        live["data"]
            .as_object()
            .into_iter()
            .flatten()
            .map(|(key, _)| key.as_str()),
    );
    // A lone `token` is common elsewhere, and no generated Secret has only that.
    let is_known = |key: &&str| *key == S3_KEY_ID || known.contains(&key.trim_end_matches(OTHER_SUFFIX));
    let generated = live["kind"] == "Secret" && keys != [OPERATOR_TOKEN] && keys.iter().all(is_known);
    !inspect::is_ours(live) && !generated
}

/// With `secrets: cluster`, returns the Secret changes that the tier's Job would make. Applying them first ensures that
/// no new pod starts with outdated Secrets. Fails if the tier's root CA is neither in the cluster nor in the folder.
pub(crate) async fn secrets(
    kubectl: &Kubectl,
    dir: &Path,
    values: &Values,
) -> anyhow::Result<Vec<secret_storage::Change>> {
    if values.secrets == SecretStorage::Folder || kubectl.get("secret", "quorate-supervisors").await?.is_none() {
        return Ok(Vec::new());
    }
    secret_storage::plan_changes(&kubernetes(&values.namespace).await?, dir, values).await
}

/// The problem and its remedy if a live object conflicts with the manifests: a Secret from another folder, or a
/// workload that the manifests lack.
fn conflict(present: &Value, objects: &[Value]) -> Option<(String, String)> {
    let (kind, name) = (present["kind"].as_str()?, present["metadata"]["name"].as_str()?);
    let namespace = present["metadata"]["namespace"].as_str().unwrap_or_default();
    let next = objects
        .iter()
        .find(|it| it["kind"] == kind && it["metadata"]["name"] == name);
    if kind == "Secret" {
        let remedy = "use the directory that it was installed from, or `secrets: cluster` if it was installed so";
        return (next?["type"] != present["type"]).then(|| {
            (
                "this directory's passwords and keys are not those of the running deployment".to_owned(),
                remedy.to_owned(),
            )
        });
    }
    let superseded = Vec::from_iter(objects.iter().flat_map(superseded_by));
    (next.is_none() && inspect::find(&superseded, present).is_none()).then(|| {
        let part = format!("{}/{name}", kind.to_lowercase());
        (
            format!("{part} is running but is not in the manifests"),
            format!("name it in quorate.yaml; or, to remove it: kubectl delete -n {namespace} {part}"),
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn objects_of_other_applications_are_recognised() {
        assert!(is_foreign(&json!({"kind": "Service"})));
        assert!(is_foreign(&json!({"kind": "Secret", "data": {"tls.key": ""}})));
        assert!(is_foreign(&json!({"kind": "Secret", "data": {OPERATOR_TOKEN: ""}})));
        assert!(!is_foreign(&json!({"kind": "Secret", "data": {SYNCER_TOKEN: ""}})));
        assert!(!is_foreign(
            &json!({"kind": "Service", "metadata": {"labels": {PART_OF: "quorate"}}})
        ));
    }

    #[test]
    fn a_folder_must_have_every_part_that_runs_and_no_other_secrets() {
        let object =
            |kind: &str, name: &str, seal: &str| json!({"kind": kind, "type": seal, "metadata": {"name": name}});
        let folder = [object("Secret", "keys", "a"), object("StatefulSet", "second", "")];
        assert!(folder.iter().all(|it| conflict(it, &folder).is_none()));
        assert!(conflict(&object("Secret", "keys", "b"), &folder).is_some());
        assert!(conflict(&object("StatefulSet", "mariadb", ""), &folder).is_some());
        assert!(conflict(&folder[0], &[]).is_none(), "they are made in the cluster");
    }
}
