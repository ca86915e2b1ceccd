//! Examples in the documentation.

use super::tests::cargo_test;
use crate::context::Context;
use crate::outcome::Outcome;

pub(super) fn run(context: &Context) -> anyhow::Result<Outcome> {
    let args = ["test", "--locked", "--workspace", "--no-fail-fast", "--doc"];
    cargo_test(context, &args, "make test").map(|run| run.outcome)
}
