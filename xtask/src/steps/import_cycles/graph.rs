//! Resolves the paths that a crate's modules mention to the files that define them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use super::modules::{Modules, Segments};

/// For each file, the files that it imports, with a line that does so.
pub(super) type Graph<'a> = BTreeMap<&'a Path, BTreeMap<&'a Path, usize>>;

pub(super) fn imports<'a>(modules: &Modules<'a>) -> Graph<'a> {
    let mut graph = Graph::new();
    for (path, module) in modules {
        let imported = graph.entry(module.file).or_default();
        for (mention, line) in &module.mentions {
            for file in defining_files(modules, path, mention)
                .into_iter()
                .filter(|it| *it != module.file)
            {
                imported.entry(file).or_insert(*line);
            }
        }
    }
    graph
}

/// Nothing for a module or for an item of another crate. A type and a function may have the same path.
fn defining_files<'a>(modules: &Modules<'a>, scope: &[String], path: &[String]) -> BTreeSet<&'a Path> {
    let mut files = BTreeSet::new();
    // `use anyhow::anyhow` and mutual glob imports lead back to themselves.
    let mut followed = BTreeSet::new();
    let mut pending: Vec<(Segments, Segments)> = vec![(scope.to_vec(), path.to_vec())];
    while let Some((scope, path)) = pending.pop() {
        let (Some(module), Some((name, rest))) = (modules.get(&scope), path.split_first()) else {
            continue;
        };
        let child = [&scope[..], &path[..1]].concat();
        match name.as_str() {
            "crate" => pending.push((Vec::new(), rest.to_vec())),
            "self" => pending.push((scope, rest.to_vec())),
            "super" => pending.extend(scope.split_last().map(|(_, parent)| (parent.to_vec(), rest.to_vec()))),
            _ if !rest.is_empty() && modules.contains_key(&child) => pending.push((child, rest.to_vec())),
            _ if module.defined.contains(name) => files.extend([module.file]),
            _ if followed.insert(child) => {
                let bound = module.bindings.iter().filter(|(bound, _)| bound == name);
                let mut next = Vec::from_iter(bound.map(|(_, target)| [&target[..], rest].concat()));
                if next.is_empty() {
                    next.extend(module.globs.iter().map(|glob| [&glob[..], &path[..]].concat()));
                }
                pending.extend(next.into_iter().map(|path| (scope.clone(), path)));
            }
            _ => {}
        }
    }
    files
}
