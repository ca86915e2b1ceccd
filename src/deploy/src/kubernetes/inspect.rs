//! Reads Kubernetes objects in their JSON form. A missing field reads as empty.

use serde_json::Value;

use super::builders::{COMPONENT, PART_OF};

/// A string field.
pub(crate) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// A list field.
pub(crate) fn items(value: &Value) -> &[Value] {
    value.as_array().map(Vec::as_slice).unwrap_or_default()
}

/// The object's kind.
pub(crate) fn kind(object: &Value) -> &str {
    text(&object["kind"])
}

/// The object's name.
pub(crate) fn name(object: &Value) -> &str {
    text(&object["metadata"]["name"])
}

/// The object's namespace.
pub(crate) fn namespace(object: &Value) -> &str {
    text(&object["metadata"]["namespace"])
}

/// Kind and name as kubectl accepts them, such as `statefulset/mariadb`.
pub(crate) fn reference(object: &Value) -> String {
    format!("{}/{}", kind(object).to_lowercase(), name(object))
}

/// The entry of `objects` with the same identity. The API server drops the namespace of a cluster-scoped object.
pub(crate) fn find<'a>(objects: &'a [Value], object: &Value) -> Option<&'a Value> {
    objects.iter().find(|it| {
        kind(it) == kind(object) && name(it) == name(object) && ["", namespace(object)].contains(&namespace(it))
    })
}

/// Whether the object creates pods from `spec.template`.
pub(crate) fn is_workload(object: &Value) -> bool {
    matches!(kind(object), "StatefulSet" | "Deployment" | "DaemonSet" | "Job")
}

/// Whether the status condition of this type is true.
pub(crate) fn has_condition(object: &Value, condition: &str) -> bool {
    let conditions = items(&object["status"]["conditions"]);
    conditions
        .iter()
        .any(|it| it["type"] == condition && it["status"] == "True")
}

/// Whether the object has all of these labels.
pub(crate) fn has_labels(object: &Value, labels: &Value) -> bool {
    let mut labels = labels.as_object().into_iter().flatten();
    labels.all(|(key, value)| object["metadata"]["labels"][key] == *value)
}

/// Whether Quorate has generated the object.
pub(crate) fn is_ours(object: &Value) -> bool {
    object["metadata"]["labels"][PART_OF] == "quorate"
}

/// Whether the object belongs to the data tier rather than the inference platform.
pub(crate) fn is_in_tier(object: &Value) -> bool {
    object["metadata"]["labels"][COMPONENT].is_null()
}

/// The images of a pod spec's containers.
pub(crate) fn images(pod: &Value) -> impl Iterator<Item = &str> {
    items(&pod["containers"]).iter().map(|it| text(&it["image"]))
}

/// Whether the workload's selector matches this pod or claim.
pub(crate) fn selects(workload: &Value, object: &Value) -> bool {
    let labels = &workload["spec"]["selector"]["matchLabels"];
    labels.is_object() && namespace(workload) == namespace(object) && has_labels(object, labels)
}

/// The progress of a workload's pods.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Readiness {
    /// Ready pods; for a Job, succeeded ones.
    pub ready: u64,
    /// How many there should be.
    pub desired: u64,
    /// Whether all pods are available and use the current template.
    pub complete: bool,
}

impl Readiness {
    /// Reads the workload's status.
    pub(crate) fn of(workload: &Value) -> Self {
        let count = |field: &str| workload["status"][field].as_u64().unwrap_or_default();
        let (ready, desired, others): (u64, u64, &[&str]) = match kind(workload) {
            "Job" => (count("succeeded").min(1), 1, &[]),
            "DaemonSet" => (
                count("numberReady"),
                count("desiredNumberScheduled"),
                &["updatedNumberScheduled", "numberAvailable"],
            ),
            _ => (
                count("readyReplicas"),
                workload["spec"]["replicas"].as_u64().unwrap_or(1),
                &["replicas", "updatedReplicas", "availableReplicas"],
            ),
        };
        let observed = kind(workload) == "Job" || workload["metadata"]["generation"] == count("observedGeneration");
        Self {
            ready,
            desired,
            complete: observed && ready == desired && others.iter().all(|field| count(field) == desired),
        }
    }
}

/// Why the first unready pod of a workload is not ready.
pub(crate) fn pod_problem(workload: &Value, pods: &[Value]) -> Option<String> {
    let pod = pods
        .iter()
        .find(|pod| selects(workload, pod) && !has_condition(pod, "Ready"))?;
    let status = &pod["status"];
    let mut main = Vec::from_iter(items(&status["containerStatuses"]));
    // A running container may be unready only because it waits for one that has failed.
    main.sort_by_key(|it| it["state"]["running"].is_object());
    let containers = items(&status["initContainerStatuses"]).iter().chain(main);
    let unready = containers.filter(|it| it["ready"] != true).map(|it| {
        let (state, last) = (&it["state"], &it["lastState"]);
        let reasons = [
            &state["terminated"]["message"],
            &last["terminated"]["message"],
            &state["waiting"]["reason"],
        ];
        let reason = reasons
            .into_iter()
            .find_map(Value::as_str)
            .filter(|_| state["running"].is_null())
            .unwrap_or("not ready");
        format!("container {}: {reason}", text(&it["name"]))
    });
    let messages = items(&status["conditions"])
        .iter()
        .filter_map(|it| it["message"].as_str());
    let reason = unready.chain(messages.map(str::to_owned)).next();
    Some(format!(
        "pod {}: {}",
        name(pod),
        reason.as_deref().unwrap_or("not ready")
    ))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_daemon_set_is_incomplete_until_its_controller_has_seen_it() {
        let mut set =
            json!({"kind": "DaemonSet", "metadata": {"generation": 1}, "status": {"desiredNumberScheduled": 0}});
        assert!(!Readiness::of(&set).complete);
        set["status"]["observedGeneration"] = 1.into();
        assert!(Readiness::of(&set).complete);
    }

    #[test]
    fn an_unready_pod_is_explained_by_its_container_or_the_scheduler() {
        let workload = json!({"spec": {"selector": {"matchLabels": {"app": "a"}}}});
        let problem = |app: &str, status: Value| {
            pod_problem(
                &workload,
                &[json!({"metadata": {"name": "p", "labels": {"app": app}}, "status": status})],
            )
        };
        let pending = json!({"conditions": [{"type": "PodScheduled", "status": "False", "message": "0/4 nodes"}]});
        assert_eq!(problem("b", pending.clone()), None);
        assert_eq!(problem("a", pending).unwrap(), "pod p: 0/4 nodes");
        let pulling = json!({"containerStatuses": [{"name": "c", "state": {"waiting": {"reason": "ErrImagePull"}}}]});
        assert_eq!(problem("a", pulling).unwrap(), "pod p: container c: ErrImagePull");
        let crashed = json!({"containerStatuses": [
            {"name": "syncer", "state": {"running": {}}},
            {"name": "triton", "state": {"waiting": {"reason": "CrashLoopBackOff"}}, "lastState": {"terminated": {"message": "no GPU"}}},
        ]});
        assert_eq!(problem("a", crashed).unwrap(), "pod p: container triton: no GPU");
    }
}
