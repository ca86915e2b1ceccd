//! The text of a folder's files.

use std::collections::BTreeMap;

use anyhow::Context as _;
use serde::Serialize;
use serde_json::Value;

/// The header of the manifests that each run overwrites.
pub(super) const NOTE: &str = "# Written by `quorate manifests`; change quorate.yaml and run it again.\n";

/// Files by their paths in the folder. It has no `Debug`, because some are secrets.
#[derive(Default)]
pub(super) struct Files(pub(super) BTreeMap<String, String>);

impl Files {
    pub(super) fn text(&self, path: &str) -> anyhow::Result<&str> {
        Ok(self.0.get(path).with_context(|| format!("`{path}` is missing"))?)
    }

    pub(super) fn put(&mut self, path: impl Into<String>, text: impl Into<String>) {
        self.0.insert(path.into(), text.into());
    }

    /// Adds a configuration file, and returns its text.
    pub(super) fn config(&mut self, path: impl Into<String>, config: &impl Serialize) -> anyhow::Result<String> {
        let text = serde_saphyr::to_string(config).context("writing YAML")?;
        self.put(path, &text);
        Ok(text)
    }

    /// Adds the manifest `NAME.yaml`.
    pub(super) fn objects(&mut self, name: &str, objects: &[Value]) -> anyhow::Result<()> {
        self.put(format!("{name}.yaml"), format!("{NOTE}{}", yaml(objects)?));
        Ok(())
    }
}

/// Renders objects as one YAML file.
pub fn yaml(objects: &[Value]) -> anyhow::Result<String> {
    crate::config::kubectl_yaml::render(objects)
}
