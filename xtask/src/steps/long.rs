//! The tests that `make test` leaves out, so that it ends in time on a small machine; docs/decisions/0061 says which and why.

use std::fs;

use anyhow::Context as _;

use super::tests::{self, ALL_TESTS};
use crate::context::Context;
use crate::outcome::{Outcome, Tally};

/// One name on a line, as the test prints it; `#` begins a comment.
pub(super) const LIST: &str = "chaos-tests/long.txt";

pub(super) fn run(context: &Context) -> anyhow::Result<Outcome> {
    let names = listed(context)?;
    // Tests that share a lab take one filter only, but any number of `--skip`.
    let list = context.cargo(&[ALL_TESTS, &["--", "--list"]].concat()).output()?;
    anyhow::ensure!(list.status.success(), "{}", String::from_utf8_lossy(&list.stderr));
    let list = String::from_utf8(list.stdout)?;
    let all = list.lines().filter_map(|line| line.strip_suffix(": test"));
    let others = all.filter(|name| !names.iter().any(|long| long == name));
    let mut args = [ALL_TESTS, &["--", "--exact"]].concat();
    args.extend(others.flat_map(|name| ["--skip", name]));
    tests::with_programs(context, &args, "make verify").map(|run| run.outcome)
}

/// What stands in the report instead, so that the closing line counts them.
pub(crate) fn left_out(context: &Context) -> anyhow::Result<Outcome> {
    let skipped = u64::try_from(listed(context)?.len())?;
    Ok(Outcome {
        tally: Tally {
            skipped,
            ..Tally::default()
        },
        ..Outcome::skipped(format!("the {skipped} tests of {LIST}; `make verify` runs them"))
    })
}

pub(super) fn listed(context: &Context) -> anyhow::Result<Vec<String>> {
    let text = fs::read_to_string(context.root().join(LIST)).with_context(|| format!("reading {LIST}"))?;
    Ok(names(&text))
}

fn names(text: &str) -> Vec<String> {
    let names = text.lines().filter_map(|line| line.split('#').next()).map(str::trim);
    names.filter(|name| !name.is_empty()).map(str::to_owned).collect()
}

#[cfg(test)]
mod unit {
    use super::*;

    #[test]
    fn comments_and_empty_lines_name_no_test() {
        assert_eq!(names("# lab\n\na::b  # 30 s\n s01_x\n"), ["a::b", "s01_x"]);
    }
}
