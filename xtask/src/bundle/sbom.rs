//! The software bill of materials in CycloneDX JSON: every crate that is linked into the program.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Context as _;
use cargo_metadata::{DependencyKind, MetadataCommand, Package, PackageId};
use serde_json::{Value, json};

use super::VERSION;
use crate::context::Context;

/// Builds the document, with its components sorted by name.
pub(super) fn list(context: &Context) -> anyhow::Result<Value> {
    let platform = format!("{}-unknown-linux-gnu", std::env::consts::ARCH);
    let metadata = MetadataCommand::new()
        .cargo_path(context.cargo_path())
        .current_dir(context.root())
        .other_options(["--locked".to_owned(), format!("--filter-platform={platform}")])
        .exec()
        .context("asking cargo for the packages")?;
    let graph = metadata.resolve.as_ref().context("cargo resolves the packages")?;
    let needs: BTreeMap<&PackageId, BTreeSet<&PackageId>> = graph
        .nodes
        .iter()
        .map(|node| {
            let linked = node
                .deps
                .iter()
                .filter(|it| it.dep_kinds.iter().any(|kind| kind.kind == DependencyKind::Normal));
            (&node.id, linked.map(|it| &it.pkg).collect())
        })
        .collect();
    let program = metadata
        .packages
        .iter()
        .find(|package| package.name.as_str() == "quorate");
    let mut waiting = vec![&program.context("the workspace has the program")?.id];
    let mut found = BTreeSet::new();
    while let Some(id) = waiting.pop() {
        if found.insert(id) {
            waiting.extend(needs.get(id).into_iter().flatten());
        }
    }
    let mut packages: Vec<&Package> = metadata.packages.iter().filter(|it| found.contains(&it.id)).collect();
    packages.sort_by_key(|package| (package.name.to_string(), package.version.clone()));
    Ok(json!({
        "bomFormat": "CycloneDX", "specVersion": "1.5", "version": 1,
        "metadata": {"component": {"type": "application", "name": "quorate", "version": VERSION}},
        "components": packages.into_iter().map(component).collect::<Vec<_>>(),
    }))
}

fn component(package: &Package) -> Value {
    let mut component = json!({
        "type": "library", "name": package.name, "version": package.version,
        "purl": format!("pkg:cargo/{}@{}", package.name, package.version),
    });
    if let Some(license) = &package.license {
        component["licenses"] = json!([{"expression": license.replace('/', " OR ")}]);
    }
    component
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn linked_crates_are_listed_and_test_only_crates_are_not() {
        let list = list(&Context::discover(false).unwrap()).unwrap();
        let parts = list["components"].as_array().unwrap();
        let has = |name: &str| parts.iter().any(|component| component["name"] == name);
        assert!(has("openraft") && has("quorate-planner") && has("rustls"));
        assert!(!has("proptest") && !has("quorate-chaos"));
    }
}
