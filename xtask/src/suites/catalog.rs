//! Every test of the workspace, built, and with its suite.

use std::collections::BTreeMap;

use anyhow::Context as _;
use serde_json::Value;

use super::nextest;
use super::program::{Binary, Test};
use super::table::{Suite, Table};
use crate::context::{Context, is_root};

/// All test programs and their tests.
#[derive(Debug)]
pub(crate) struct Catalog {
    binaries: BTreeMap<String, Binary>,
    pub(super) tests: Vec<Test>,
}

impl Catalog {
    pub(crate) fn build(context: &Context, table: &Table) -> anyhow::Result<Self> {
        let listing = nextest::list(context)?;
        let (mut binaries, mut found) = (BTreeMap::new(), Vec::new());
        for (id, program) in listing["rust-suites"]
            .as_object()
            .context("nextest lists no programs")?
        {
            let text = |key: &str| {
                program[key]
                    .as_str()
                    .with_context(|| format!("nextest lists no `{key}`"))
            };
            let binary = Binary {
                id: id.clone(),
                package: text("package-name")?.to_owned(),
                target: text("binary-name")?.to_owned(),
                path: text("binary-path")?.into(),
                folder: text("cwd")?.into(),
            };
            binaries.insert(id.clone(), binary);
            let cases = program["testcases"].as_object().context("nextest lists no tests")?;
            found.extend(cases.iter().map(|(name, case)| (id.as_str(), name.as_str(), case)));
        }
        let names: Vec<(&str, &str)> = found.iter().map(|(binary, name, _)| (*binary, *name)).collect();
        let is_root = is_root()?;
        let tests = found.iter().zip(table.assign(&names)?);
        let tests = tests.map(|((binary, name, case), rule)| Test {
            binary: (*binary).to_owned(),
            name: (*name).to_owned(),
            suite: rule.suite.clone(),
            skipped: case["ignored"] == Value::Bool(true) || (rule.needs_root && !is_root),
        });
        Ok(Self {
            binaries,
            tests: tests.collect(),
        })
    }

    pub(super) fn of(&self, suite: &Suite) -> impl Iterator<Item = &Test> {
        self.tests.iter().filter(|test| test.suite == suite.name)
    }

    pub(super) fn binary(&self, test: &Test) -> &Binary {
        &self.binaries[&test.binary]
    }

    /// How many tests a suite has.
    pub(crate) fn size(&self, suite: &Suite) -> usize {
        self.of(suite).count()
    }
}
