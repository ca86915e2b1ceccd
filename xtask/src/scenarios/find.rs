//! Finds the tests that represent a scenario.

use std::collections::BTreeMap;
use std::path::Path;

use syn::visit::{self, Visit};
use syn::{Attribute, Expr, ItemConst, ItemFn, Lit, Meta};

use crate::source::Source;

/// The prefix of the doc comment paragraph that makes a test a scenario.
const MARK: &str = "Scenario:";
/// Every test in this directory must describe its scenario.
const LAB: &str = "chaos-tests/tests/lab";
/// Cases whose names begin with a number are scenarios here, too.
const ROUTERS: [&str; 3] = [
    "chaos-tests/tests/router",
    "chaos-tests/tests/redis",
    "chaos-tests/tests/s3",
];

/// One scenario.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Scenario {
    /// The description for operators.
    pub(super) description: String,
    /// Name of the test, as a test run prints it.
    pub(super) test: String,
    /// File of the test.
    pub(super) file: String,
}

/// Every scenario, in the order of the files.
pub(super) fn all(files: &[Source]) -> anyhow::Result<Vec<Scenario>> {
    let mut found = Vec::new();
    for file in files.iter().filter(|file| may_have_scenarios(file)) {
        let tests = Tests::of(file)?;
        let file_name = file.path.display().to_string();
        let documented = tests.functions.iter().filter_map(|test| {
            Some(Scenario {
                description: test.scenario.clone()?,
                test: format!("{}{}", module(&file.path), test.name),
                file: file_name.clone(),
            })
        });
        found.extend(documented);
        let cases = tests.cases.iter().map(|(name, function)| Scenario {
            description: tests
                .explained
                .get(function)
                .cloned()
                .unwrap_or_else(|| name.replace('_', " ")),
            test: name.clone(),
            file: file_name.clone(),
        });
        found.extend(cases);
    }
    Ok(found)
}

/// The scenarios of a suite for Kubernetes: its list `SCENARIOS`, whose names are sentences.
pub(super) fn of_suite(file: &Source) -> impl Iterator<Item = Scenario> {
    let suite = file.path.file_stem().unwrap_or_default().display();
    let list = file.text.lines().skip_while(|line| *line != "SCENARIOS = [").skip(1);
    let names = list.map_while(|line| line.trim().strip_suffix(',')?.rsplit('.').next());
    names.map(move |name| Scenario {
        description: name.replace('_', " "),
        test: format!("{suite}::{name}"),
        file: file.path.display().to_string(),
    })
}

/// A finding for each lab test without a scenario paragraph.
pub(crate) fn unexplained(files: &[Source]) -> anyhow::Result<Vec<String>> {
    let mut findings = Vec::new();
    for file in files.iter().filter(|file| file.path.starts_with(LAB)) {
        for test in Tests::of(file)?.functions.iter().filter(|test| test.scenario.is_none()) {
            let description = format!(
                "`{}` needs a paragraph `/// {MARK} …` that says what happens to the tier",
                test.name
            );
            findings.push(file.finding(test.line, &description));
        }
    }
    Ok(findings)
}

fn is_of_router(file: &Source) -> bool {
    ROUTERS.iter().any(|folder| file.path.starts_with(folder))
}

/// A cheap filter, because parsing every file takes seconds.
fn may_have_scenarios(file: &Source) -> bool {
    is_of_router(file) || file.text.contains(&format!("/// {MARK}"))
}

/// The module prefix that test runs print: `faults::` for `chaos-tests/tests/lab/faults.rs`, and empty for a file that
/// is its own test program.
fn module(path: &Path) -> String {
    let parts: Vec<&str> = path.iter().filter_map(|part| part.to_str()).collect();
    let below = parts.iter().position(|part| *part == "tests");
    let inside = below.and_then(|at| parts.get(at + 2..)).unwrap_or_default();
    inside
        .iter()
        .map(|part| part.trim_end_matches(".rs"))
        .filter(|part| !matches!(*part, "mod" | "main" | "lib"))
        .map(|part| format!("{part}::"))
        .collect()
}

#[derive(Debug)]
struct Test {
    name: String,
    line: usize,
    scenario: Option<String>,
}

/// The tests of a file.
#[derive(Debug, Default)]
struct Tests {
    functions: Vec<Test>,
    /// The name and function of each router case that has a number or a scenario paragraph.
    cases: Vec<(String, String)>,
    /// The scenario paragraphs of functions without a test attribute, by function name.
    explained: BTreeMap<String, String>,
}

impl Tests {
    fn of(file: &Source) -> anyhow::Result<Self> {
        let mut tests = Self::default();
        tests.visit_file(&file.syntax()?);
        if !is_of_router(file) {
            tests.cases.clear();
        }
        Ok(tests)
    }
}

impl<'ast> Visit<'ast> for Tests {
    fn visit_item_fn(&mut self, function: &'ast ItemFn) {
        let name = function.sig.ident.to_string();
        let scenario = scenario(&function.attrs);
        if function.attrs.iter().any(is_test) {
            let line = function.sig.ident.span().start().line;
            self.functions.push(Test { name, line, scenario });
        } else if let Some(scenario) = scenario {
            self.explained.insert(name, scenario);
        }
        visit::visit_item_fn(self, function);
    }

    /// `CASES: &[Case] = &[("name", function), …]`
    fn visit_item_const(&mut self, constant: &'ast ItemConst) {
        let Expr::Reference(reference) = &*constant.expr else {
            return;
        };
        let Expr::Array(array) = &*reference.expr else {
            return;
        };
        for element in &array.elems {
            if let Expr::Tuple(tuple) = element
                && let (Some(Expr::Lit(name)), Some(Expr::Path(function))) = (tuple.elems.first(), tuple.elems.get(1))
                && let (Lit::Str(name), Some(function)) = (&name.lit, function.path.get_ident())
                && function.to_string().starts_with(char::is_lowercase)
            {
                self.cases.push((name.value(), function.to_string()));
            }
        }
    }
}

/// `#[test]`, `#[tokio::test]`
fn is_test(attribute: &Attribute) -> bool {
    attribute
        .path()
        .segments
        .last()
        .is_some_and(|last| last.ident == "test")
}

/// The paragraph after the mark, in one line.
fn scenario(attributes: &[Attribute]) -> Option<String> {
    let lines = attributes.iter().filter_map(|attribute| match &attribute.meta {
        Meta::NameValue(doc) if doc.path.is_ident("doc") => match &doc.value {
            Expr::Lit(text) => match &text.lit {
                Lit::Str(text) => Some(text.value().trim().to_owned()),
                _ => None,
            },
            _ => None,
        },
        _ => None,
    });
    let paragraph: Vec<String> = lines
        .skip_while(|line| !line.starts_with(MARK))
        .take_while(|line| !line.is_empty())
        .collect();
    let text = paragraph.join(" ");
    Some(text.strip_prefix(MARK)?.trim().to_owned())
}

#[cfg(test)]
mod unit {
    use std::path::PathBuf;

    use super::*;

    fn source(path: &str, text: &str) -> Source {
        Source {
            path: PathBuf::from(path),
            text: text.to_owned(),
        }
    }

    #[test]
    fn a_marked_test_is_a_scenario_under_the_name_that_runs_print() {
        let text = "/// Of the lab.\n///\n/// Scenario: a server\n/// crashes.\n///\n/// More.\n#[tokio::test]\nasync fn one() {}\n#[test]\nfn two() {}";
        let file = source("chaos-tests/tests/lab/faults.rs", text);
        let found = all(std::slice::from_ref(&file)).unwrap();
        assert_eq!(found.len(), 1);
        assert_eq!(
            (found[0].description.as_str(), found[0].test.as_str()),
            ("a server crashes.", "faults::one")
        );
        let findings = unexplained(&[file]).unwrap();
        assert!(
            findings.len() == 1 && findings[0].contains("faults.rs:10: `two`"),
            "{findings:?}"
        );
    }

    #[test]
    fn a_case_of_the_router_is_described_by_its_paragraph_or_its_name() {
        let text = "const CASES: &[Case] = &[(\"kill_reaches_it\", kill), (\"other\", other), (\"x\", x), (\"plain\", x)];\n/// Scenario: told.\nfn x() {}";
        let found = all(&[source("chaos-tests/tests/router/scenarios/stops.rs", text)]).unwrap();
        let descriptions: Vec<(&str, &str)> = found
            .iter()
            .map(|it| (it.description.as_str(), it.test.as_str()))
            .collect();
        assert_eq!(
            descriptions,
            [
                ("kill reaches it", "kill_reaches_it"),
                ("other", "other"),
                ("told.", "x"),
                ("told.", "plain")
            ]
        );
    }

    #[test]
    fn modules_are_named_as_test_runs_name_them() {
        assert_eq!(module(Path::new("src/agent/tests/it/boot.rs")), "boot::");
        assert_eq!(module(Path::new("chaos-tests/tests/simulation.rs")), "");
        assert_eq!(module(Path::new("chaos-tests/tests/lab/main.rs")), "");
    }
}
