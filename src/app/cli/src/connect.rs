//! Builds the supervisors' REST client from the global options.

use std::fs;
use std::path::{Path, PathBuf};

use quorate_api::client::Client;
use quorate_lab::{Inventory, LabDir};
use quorate_output::Problem;
use quorate_output::api::problem;

use super::global::Global;

/// Creates the client. `--api`, `--token-file` and `--ca` take precedence over the settings of `--lab`.
pub(super) fn client(global: &Global) -> anyhow::Result<Client> {
    let lab = match &global.lab {
        Some(dir) => Some(Inventory::require(&LabDir::at(dir)?)?),
        None => None,
    };
    let apis = if global.api.is_empty() {
        lab.as_ref().map(Inventory::apis).unwrap_or_default()
    } else {
        global.api.clone()
    };
    let file = |given: &Option<PathBuf>, of_lab: fn(&Inventory) -> &PathBuf, flag: &str| {
        given.clone().or_else(|| lab.as_ref().map(|lab| of_lab(lab).clone())).ok_or_else(|| {
            Problem::usage(
                format!("{flag} is missing"),
                "give --api, --token-file and --ca (or QUORATE_API, QUORATE_TOKEN_FILE, QUORATE_CA), or point to a lab with --lab DIR (or QUORATE_LAB)",
            )
        })
    };
    let token = read(&file(&global.token_file, |lab| &lab.token_file, "--token-file")?)?;
    let ca = read(&file(&global.ca, |lab| &lab.ca, "--ca")?)?;
    let client = Client::new(apis, token.trim(), ca.as_bytes()).map_err(problem)?;
    Ok(match &global.cluster {
        Some(name) => client.with_cluster(name.clone()),
        None => client,
    })
}

pub(super) fn read(path: &Path) -> Result<String, Problem> {
    fs::read(path)
        .and_then(|bytes| quorate_deploy::config::decode(&bytes))
        .map_err(|error| {
            Problem::usage(
                format!("cannot read `{}`", path.display()),
                "check the path and its permissions",
            )
            .because(error)
        })
}
