//! `quorate inject`: adds a router sidecar to the workloads in a user's manifests.

use quorate_output::Problem;
use serde_json::{Value, json};

use super::container::secret;
use super::lint;
use super::sidecar::{KINDS, kinds, merge_into_template};
use crate::config::kubectl_yaml;
use crate::kubernetes::files::{Files, yaml};
use crate::site::quorate_yaml::Values;

/// Adds a router to every workload in `manifests`, and a Secret with `secret_files` if there are any. Returns the manifests and
/// warnings.
pub(crate) fn inject(
    values: &Values,
    group: &str,
    secret_files: &Files,
    manifests: &str,
) -> anyhow::Result<(String, Vec<String>)> {
    let parsed = kubectl_yaml::parse(manifests).map_err(|error| {
        Problem::usage(
            format!("the manifests, line {error}"),
            "correct the file given to --filename",
        )
    })?;
    // `kubectl get` prints several objects as one list.
    let parsed = parsed.into_iter().flat_map(|object| match object["items"].as_array() {
        Some(items) if object["kind"] == "List" => items.clone(),
        _ => vec![object],
    });
    let is_ours = |object: &Value| object["kind"] == "Secret" && object["metadata"]["name"] == secret(group, true);
    let (mut objects, mut namespaces, mut warnings) = (Vec::new(), Vec::new(), Vec::new());
    for mut object in parsed.filter(|object| !is_ours(object)) {
        let namespace = object["metadata"]["namespace"].clone();
        if inject_into(&mut object, values, group, &mut warnings)? && !namespaces.contains(&namespace) {
            // The Secret goes directly before the first workload that uses it, because an earlier object may create the
            // namespace.
            if !secret_files.0.is_empty() {
                objects.push(sidecar_secret(group, secret_files, &namespace));
            }
            namespaces.push(namespace);
        }
        objects.push(object);
    }
    if namespaces.is_empty() {
        let remedy = format!("it is added to: {}", Vec::from_iter(kinds(values)).join(", "));
        return Err(Problem::usage("nothing in the manifests needs a router", remedy).into());
    }
    Ok((yaml(&objects)?, warnings))
}

/// Adds a router to `object`. Returns false if it is not a workload.
fn inject_into(object: &mut Value, values: &Values, group: &str, warnings: &mut Vec<String>) -> Result<bool, Problem> {
    let Some((kind, template)) = KINDS.into_iter().find(|(kind, _)| object["kind"] == *kind) else {
        return Ok(false);
    };
    let name = format!("the {kind} {}", object["metadata"]["name"]);
    if kinds(values).all(|fit| fit != kind) {
        let remedy = format!(
            "leave it out, and let it use the routers' Services in the namespace {}",
            values.namespace
        );
        return Err(Problem::usage(
            format!("{name} would never end with a classic sidecar"),
            remedy,
        ));
    }
    let namespace = object["metadata"]["namespace"].clone();
    let template = object
        .pointer_mut(template)
        .filter(|it| it["spec"]["containers"].is_array());
    let template = template.ok_or_else(|| Problem::usage(format!("{name} has no containers"), "check the file"))?;
    let is_map = |value: &Value| value.is_object() || value.is_null();
    if !is_map(&template["metadata"]) || !is_map(&template["metadata"]["annotations"]) {
        return Err(Problem::usage(
            format!("{name} has malformed pod metadata"),
            "write metadata and annotations as maps",
        ));
    }
    merge_into_template(template, values, group);
    warnings.extend(
        lint::warnings(values, namespace.as_str(), &template["spec"])
            .into_iter()
            .map(|it| format!("{name} {it}")),
    );
    Ok(true)
}

fn sidecar_secret(group: &str, files: &Files, namespace: &Value) -> Value {
    let mut metadata = json!({"name": secret(group, true)});
    if !namespace.is_null() {
        metadata["namespace"] = namespace.clone();
    }
    json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "type": "Opaque", "stringData": files.0})
}
