//! Checks that the files of the deployment code and of the lab do not import each other in a cycle.
//!
//! A file imports another if a `use` or an inline path names one of its items. Paths are followed through re-exports to the
//! defining file, so `mod` and `pub use` lines import nothing by themselves. Test code and method calls do not count.

mod graph;
mod modules;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::Path;

use self::graph::Graph;
use crate::context::Context;
use crate::outcome::Outcome;
use crate::source::{self, Source};

/// The source directories of the crates that are checked.
const CRATES: [&str; 2] = ["src/deploy/src", "src/lab/src"];

pub(super) fn run(context: &Context) -> anyhow::Result<Outcome> {
    let (mut findings, mut files) = (Vec::new(), 0);
    for dir in CRATES {
        let sources = source::rust_files(&context.root().join(dir))?;
        let graph = read(&sources)?;
        files += graph.len();
        findings.extend(cycles(&graph).iter().map(|cycle| format!("{dir}: {cycle}")));
    }
    Ok(Outcome::from_findings(findings, format!("{files} files")))
}

fn read(sources: &[Source]) -> anyhow::Result<Graph<'_>> {
    Ok(graph::imports(&modules::read(sources)?))
}

/// Describes enough cycles to name every file that is in one.
fn cycles(graph: &Graph<'_>) -> Vec<String> {
    let (mut found, mut named) = (Vec::new(), BTreeSet::new());
    for &start in graph.keys() {
        if !named.contains(start)
            && let Some(cycle) = shortest_cycle(graph, start)
        {
            let steps = cycle
                .iter()
                .map(|(file, line)| format!("{}:{line} -> ", file.display()));
            found.push(format!(
                "import cycle {}{}; move what they share into a file of its own",
                String::from_iter(steps),
                start.display()
            ));
            named.extend(cycle.iter().map(|(file, _)| *file));
        }
    }
    found
}

/// Each file from `start` on, with the line at which it imports the next.
fn shortest_cycle<'a>(graph: &Graph<'a>, start: &'a Path) -> Option<Vec<(&'a Path, usize)>> {
    let mut routes = BTreeMap::from([(start, Vec::new())]);
    let mut queue = VecDeque::from([start]);
    while let Some(file) = queue.pop_front() {
        for (&next, &line) in &graph[file] {
            let route = [&routes[file][..], &[(file, line)]].concat();
            if next == start {
                return Some(route);
            }
            routes.entry(next).or_insert_with(|| {
                queue.push_back(next);
                route
            });
        }
    }
    None
}

#[cfg(test)]
mod unit {
    use super::*;

    const ROOT: (&str, &str) = ("lib.rs", "mod a; mod b;");
    const B_USES_A: (&str, &str) = ("b.rs", "use crate::a::A; pub struct B; pub fn make() {}");

    fn sources(files: &[(&str, &str)]) -> Vec<Source> {
        let source = |&(path, text): &(&str, &str)| Source {
            path: path.into(),
            text: text.to_owned(),
        };
        files.iter().map(source).collect()
    }

    fn found(files: &[(&str, &str)]) -> Vec<String> {
        let cycles = cycles(&read(&sources(files)).expect("parses"));
        let route = |text: &String| text["import cycle ".len()..text.find(';').expect("has a remedy")].to_owned();
        cycles.iter().map(route).collect()
    }

    #[test]
    fn every_way_of_naming_an_item_closes_a_cycle() {
        for code in [
            "use crate::b::B;",
            "use super::{b::{B as Other}};",
            "fn f() { use crate::b::B; }",
            "fn f() { crate::b::B::new(); }",
            "fn f(_: Vec<super::b::B>) {}",
            "use crate::b::{self as other}; fn f() { other::make(); }",
            "use crate::b::*; fn f() { make(); }",
            "fn f() { assert!(matches!(1, crate::b::B)); }",
            "pub use crate::b::B; struct Holder(B);",
            "mod inner { use super::super::b::B; }",
            "#[cfg(not(test))] use crate::b::B;",
        ] {
            let a = format!("pub struct A;\n{code}");
            assert_eq!(
                found(&[ROOT, ("a.rs", &a), B_USES_A]),
                ["a.rs:2 -> b.rs:1 -> a.rs"],
                "{code}"
            );
        }
    }

    #[test]
    fn re_exports_tests_and_other_crates_close_none() {
        for code in [
            "pub use crate::b::B;",
            "pub(crate) use crate::b::B;",
            "#[cfg(test)] mod tests { use crate::b::B; }",
            "#[cfg(test)] #[path = \"a_test.rs\"] mod tests;",
            "impl A { #[cfg(test)] fn f() { crate::b::make(); } }",
            "use anyhow::anyhow; use other::b::B; fn f() { anyhow!(b::make()); }",
            "/// See [`crate::b::B`].\nconst TEXT: &str = \"crate::b::B\";",
        ] {
            let a = format!("pub struct A;\n{code}");
            let test = ("a_test.rs", "use crate::b::B;");
            assert_eq!(found(&[ROOT, ("a.rs", &a), B_USES_A, test]), [""; 0], "{code}");
        }
    }

    #[test]
    fn a_re_export_leads_to_the_defining_file() {
        let files = [
            ("lib.rs", "mod a; mod b; mod c;"),
            ("a.rs", "use crate::b::check; pub struct A;"),
            ("b/mod.rs", "mod check; pub use check::check;"),
            ("b/check.rs", "pub fn check(_: crate::c::C) {}"),
            ("c.rs", "pub struct C(crate::a::A);"),
        ];
        assert_eq!(found(&files), ["a.rs:1 -> b/check.rs:1 -> c.rs:1 -> a.rs"]);
    }

    #[test]
    fn a_parent_may_define_what_its_child_uses_or_use_its_child_but_not_both() {
        let with = |parent| {
            found(&[
                ("lib.rs", "mod a;"),
                ("a.rs", parent),
                ("a/child.rs", "use super::A; pub fn f() {}"),
            ])
        };
        assert_eq!(with("mod child; pub use child::f; pub struct A;"), [""; 0]);
        assert_eq!(with("mod child; pub struct A; fn g() { child::f(); }").len(), 1);
    }

    #[test]
    fn a_module_without_its_file_is_an_error() {
        let error = read(&sources(&[ROOT, B_USES_A])).expect_err("a.rs is missing");
        assert!(error.to_string().contains("a.rs"), "{error}");
    }
}
