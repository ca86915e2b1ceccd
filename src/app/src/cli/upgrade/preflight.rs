//! What is looked at before anything is changed.

use std::path::Path;

use quorate_platform::COMPONENT;
use serde_json::Value;

use crate::cli::kubectl::Kubectl;
use crate::cli::manifests::kubernetes;
use crate::manifests::{Answers, Custody, PART_OF, custody};
use crate::output::{Exit, Problem};

/// Refuses a folder that does not fit what runs. If Helm has installed the tier, the objects become its own, or it would refuse them later.
pub(in crate::cli) async fn prepare(kubectl: &Kubectl, answers: &Answers, objects: &mut [Value]) -> anyhow::Result<()> {
    let mut present = kubectl
        .list("statefulsets,deployments", &format!("{PART_OF}=quorate"))
        .await?;
    if let Some(platform) = &answers.platform {
        let kubectl = Kubectl::new(&platform.namespace);
        present.extend(kubectl.list("statefulsets,deployments", COMPONENT).await?);
    }
    let secret = kubectl.get("secret", "quorate-supervisors").await?;
    for present in secret.iter().chain(&present) {
        if let Some((why, remedy)) = misfit(present, objects) {
            return Err(Problem::new(why, remedy).exiting(Exit::Refused).into());
        }
    }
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

/// With `secrets: cluster`, what the tier's Job would write. It is written here, so that no new pod starts with the former Secrets. A tier
/// whose root is neither in the cluster nor in the folder is refused.
pub(super) async fn secrets(kubectl: &Kubectl, dir: &Path, answers: &Answers) -> anyhow::Result<Vec<custody::Change>> {
    if answers.secrets == Custody::Folder || kubectl.get("secret", "quorate-supervisors").await?.is_none() {
        return Ok(Vec::new());
    }
    custody::make(&kubernetes(&answers.namespace).await?, dir, answers).await
}

/// Why an object that is there cannot become what the folder says, and what to do.
fn misfit(present: &Value, objects: &[Value]) -> Option<(String, String)> {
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
    next.is_none().then(|| {
        let part = format!("{}/{name}", kind.to_lowercase());
        (
            format!("{part} is running but is not in the manifests"),
            format!("name it in quorate.yaml; or, to remove it: kubectl delete -n {namespace} {part}"),
        )
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_folder_must_have_every_part_that_runs_and_no_other_secrets() {
        let object =
            |kind: &str, name: &str, seal: &str| json!({"kind": kind, "type": seal, "metadata": {"name": name}});
        let folder = [object("Secret", "keys", "a"), object("StatefulSet", "second", "")];
        assert!(folder.iter().all(|it| misfit(it, &folder).is_none()));
        assert!(misfit(&object("Secret", "keys", "b"), &folder).is_some());
        assert!(misfit(&object("StatefulSet", "mariadb", ""), &folder).is_some());
        assert!(misfit(&folder[0], &[]).is_none(), "they are made in the cluster");
    }
}
