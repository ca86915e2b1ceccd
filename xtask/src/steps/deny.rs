//! Licences, sources and bans, by `cargo deny`.

use crate::context::Context;
use crate::outcome::Outcome;

pub(super) fn run(context: &Context) -> anyhow::Result<Outcome> {
    // Advisories need the network and change without a commit, so they are not part of the gate.
    let mut command = context.cargo(&["deny", "--locked", "--log-level", "error"]);
    command.args(["check", "bans", "licenses", "sources"]);
    let findings = if context.run(command)?.success() {
        Vec::new()
    } else {
        vec!["see above; deny.toml has the rules, and `scripts/setup.sh --dev` installs cargo-deny".to_owned()]
    };
    Ok(Outcome::from_findings(findings, ""))
}
