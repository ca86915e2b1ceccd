//! Makes the folder a Helm chart, whose templates include the same files that `kubectl apply -k` applies.
//!
//! `kubectl apply`, and so `quorate upgrade`, removes a field only if the object's `last-applied-configuration` has it.
//! Helm does not write that annotation, so the templates do. Secrets go without: it would be another copy of their
//! values, and `kubectl apply` would then remove [`KEEP`].

use std::fmt::Write as _;

use serde::Serialize;
use serde_json::json;

use super::builders::{NAME_LABEL, PART_OF};
use super::files::Files;

/// The content of `.helmignore`. Helm stores the chart in the cluster, where no server needs the CA's key. The
/// manifests listed here are only for `kubectl apply -k`.
const IGNORED: &str = ".gitignore\nsecrets/pki/ca.key\nsecrets/pki/issued/\nnamespace.yaml\nkustomization.yaml\n";
/// The content of Helm's `values.yaml`. It sets nothing: certificates contain the pods' names, so everything is
/// computed from `quorate.yaml`.
const HELM_VALUES: &str =
    "# Nothing is set here: change quorate.yaml, run `quorate manifests` again, then `helm upgrade`.\n";
/// Keeps Secrets after `helm uninstall`: volumes outlive a release and are useless without their passwords.
const KEEP: &str = "  annotations: {helm.sh/resource-policy: keep}\n";
/// Defines the template `quorate.applied`, which adds the annotation.
const APPLIED: &str = include_str!("chart_applied.tpl");

/// Adds the chart's files to `files`. `objects` is the template of all objects other than `configs` and `secrets`.
pub(super) fn render(
    objects: String,
    configs: &[Generated],
    secrets: &[Generated],
    files: &mut Files,
) -> anyhow::Result<()> {
    let description = json!({
        "apiVersion": "v2", "name": "quorate", "type": "application",
        "description": "High availability for MariaDB, Redis Cluster and SeaweedFS",
        "version": env!("CARGO_PKG_VERSION"), "appVersion": env!("CARGO_PKG_VERSION"), "kubeVersion": ">=1.28.0-0",
    });
    files.config("Chart.yaml", &description)?;
    files.put(".helmignore", IGNORED);
    files.put("values.yaml", HELM_VALUES);
    files.put("templates/_applied.tpl", APPLIED);
    files.put("templates/objects.yaml", objects);
    files.put("templates/generated.yaml", generated(configs, secrets));
    Ok(())
}

/// A template that fails in any other namespace.
pub(super) fn require_namespace(namespace: &str) -> String {
    format!(
        "{{{{- if ne .Release.Namespace \"{namespace}\" }}}}\n\
         {{{{- fail \"the certificates are for the namespace `{namespace}`: add `--namespace {namespace}`, or change quorate.yaml and run `quorate manifests` again\" }}}}\n\
         {{{{- end }}}}\n"
    )
}

/// The template of the manifest `NAME.yaml`.
pub(super) fn include(name: &str) -> String {
    format!("{{{{ include \"quorate.applied\" (.Files.Get \"{name}.yaml\") }}}}\n")
}

/// As [`include`], only if the cluster lacks a namespace. Helm refuses to adopt an existing one.
pub(super) fn include_unless_present(name: &str, namespace: &str) -> String {
    let include = include(name);
    format!("{{{{- if not (lookup \"v1\" \"Namespace\" \"\" \"{namespace}\") }}}}\n{include}{{{{- end }}}}\n")
}

/// The template of ConfigMaps and Secrets.
fn generated(configs: &[Generated], secrets: &[Generated]) -> String {
    let configs = from_files("ConfigMap", "toJson", "", configs);
    let secrets = from_files("Secret", "b64enc", KEEP, secrets);
    format!(
        "{{{{- define \"quorate.configs\" }}}}\n{configs}{{{{- end }}}}\n\
         {{{{ include \"quorate.applied\" (include \"quorate.configs\" .) }}}}\n{secrets}"
    )
}

/// The template of objects whose `data` are the contents of files, each passed through the template function `filter`.
fn from_files(kind: &str, filter: &str, annotations: &str, all: &[Generated]) -> String {
    let mut text = String::new();
    for Generated {
        secret_type,
        name,
        namespace,
        files,
    } in all
    {
        let namespace = namespace
            .as_ref()
            .map(|it| format!("  namespace: \"{it}\"\n"))
            .unwrap_or_default();
        let secret_type = secret_type
            .as_ref()
            .map(|secret_type| format!("type: {secret_type}\n"))
            .unwrap_or_default();
        let _written = write!(
            text,
            "---\napiVersion: v1\nkind: {kind}\nmetadata:\n  name: {name}\n{namespace}  labels: {{{PART_OF}: quorate, {NAME_LABEL}: quorate}}\n{annotations}{secret_type}data:\n"
        );
        for file in files {
            let (key, path) = entry(file);
            let _written = writeln!(text, "  {key}: {{{{ .Files.Get \"{path}\" | {filter} }}}}");
        }
    }
    text
}

/// A ConfigMap or a Secret with the contents of files.
#[derive(Serialize)]
pub(crate) struct Generated {
    /// A Secret's type, if it is not `Opaque`.
    #[serde(rename = "type", skip_serializing_if = "Option::is_none")]
    pub(crate) secret_type: Option<String>,
    pub(crate) name: String,
    /// Its namespace, if that is not the tier's.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) namespace: Option<String>,
    /// Each entry is `KEY=PATH`, or a `PATH` whose file name is the key.
    pub(crate) files: Vec<String>,
}

impl Generated {
    pub(crate) fn new(name: impl Into<String>, files: impl IntoIterator<Item = String>) -> Self {
        Self {
            secret_type: None,
            name: name.into(),
            namespace: None,
            files: files.into_iter().collect(),
        }
    }
}

/// Key and path of one of [`Generated::files`].
pub(crate) fn entry(file: &str) -> (&str, &str) {
    file.split_once('=')
        .unwrap_or_else(|| (file.rsplit('/').next().unwrap_or(file), file))
}
