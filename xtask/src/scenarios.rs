//! `docs/scenarios.md`: what can happen to the tier, the test that shows it, and how that test last ended.
//!
//! A test is a scenario by a paragraph of its doc comment that begins with `Scenario:` and says in an operator's words what
//! happens. The router's numbered scenarios are read from their lists of cases. Results come from the last run of the tests, and
//! stay on the page until a test is run again.

mod find;
mod page;
mod results;

use std::fs;

use anyhow::Context as _;

use crate::context::Context;
use crate::source;

pub(crate) use find::unexplained;
pub(crate) use results::{Results, keep};

/// The page.
pub(crate) const PAGE: &str = "docs/scenarios.md";

/// What the page should be, if `results` are news.
pub(crate) fn render(context: &Context, results: &Results) -> anyhow::Result<String> {
    let files = source::rust_files(context.root())?;
    let mut scenarios = find::all(&files)?;
    scenarios.extend(source::files(context.root(), ".py")?.iter().flat_map(find::of_suite));
    let before = fs::read_to_string(context.root().join(PAGE)).unwrap_or_default();
    Ok(page::render(&scenarios, &before, results))
}

/// Writes it, with the results of the last run.
pub(crate) fn write(context: &Context) -> anyhow::Result<()> {
    let text = render(context, &Results::of_last_run(context)?)?;
    fs::write(context.root().join(PAGE), text).with_context(|| format!("writing {PAGE}"))
}
