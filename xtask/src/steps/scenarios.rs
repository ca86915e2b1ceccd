//! Checks that every test on the MariaDB lab describes its scenario.

use crate::context::Context;
use crate::outcome::Outcome;
use crate::{scenarios, source};

pub(super) fn run(context: &Context) -> anyhow::Result<Outcome> {
    let findings = scenarios::unexplained(&source::rust_files(context.root())?)?;
    Ok(Outcome::from_findings(findings, ""))
}
