//! Every test on the MariaDB lab says what happens to the tier.

use crate::context::Context;
use crate::outcome::Outcome;
use crate::{scenarios, source};

pub(super) fn run(context: &Context) -> anyhow::Result<Outcome> {
    let findings = scenarios::unexplained(&source::rust_files(context.root())?)?;
    Ok(Outcome::from_findings(findings, ""))
}
