//! The public surface of a build, as a sorted set of one-line items that begin with their kind.
//!
//! | kinds | source |
//! |---|---|
//! | `command`, `flag`, `argument`, `value`, `env` | the help texts, which clap generates |
//! | `config` | the configuration schemas |
//! | `route`, `request`, `json` | the OpenAPI document |
//! | `metric`, `finding`, `event`, `exit`, `cli-json`, routes outside OpenAPI | the source, test code excluded |
//!
//! `requires ITEM: NAME` records that a flag, argument or key is mandatory within `ITEM`.

mod cli;
mod schema;
mod source;

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, Result, ensure};

/// Items in sorted order.
pub(crate) type Surface = BTreeSet<String>;

/// The surface of `binary`, which was built from the source tree at `root`.
pub(crate) fn of(binary: &Path, root: &Path) -> Result<Surface> {
    let reference = tempfile::tempdir()?;
    let output = Command::new(binary).arg("gen").arg(reference.path()).output();
    let output = output.with_context(|| format!("running {}", binary.display()))?;
    ensure!(output.status.success(), "`quorate gen` failed: {output:?}");
    let read = |name: &str| fs::read_to_string(reference.path().join(name)).with_context(|| format!("reading {name}"));

    let mut surface = Surface::new();
    cli::collect(binary, &read("cli.md")?, &mut surface)?;
    for role in ["supervise", "agent", "route"] {
        let schema = serde_json::from_str(&read(&format!("config-{role}.schema.json"))?)?;
        schema::collect_config(role, &schema, &mut surface);
    }
    schema::collect_api(&serde_json::from_str(&read("openapi.json")?)?, &mut surface);
    source::collect(root, &mut surface)?;
    Ok(surface)
}
