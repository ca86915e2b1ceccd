//! The report `scenarios.md`: each failure scenario, the test that covers it, and that test's result in this run.
//!
//! A test is a scenario if a paragraph of its doc comment begins with `Scenario:`. The routers' numbered scenarios are
//! read from their lists of cases.

mod find;
mod page;

pub(crate) use find::unexplained;

use crate::context::Context;
use crate::source;
use crate::suites::TestResult;

/// The page in Markdown.
pub(crate) fn render(context: &Context, results: &[&TestResult]) -> anyhow::Result<String> {
    let mut scenarios = find::all(&source::rust_files(context.root())?)?;
    scenarios.extend(source::files(context.root(), ".py")?.iter().flat_map(find::of_suite));
    Ok(page::render(&scenarios, results))
}
