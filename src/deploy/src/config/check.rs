//! Validates a role's configuration, and names the line of each problem.
//!
//! `--check-config` is stricter than a start: a mistake that a released version tolerated fails the check, but only warns at a start.

use std::net::SocketAddr;
use std::path::Path;

use quorate_api::tls::inspect;
use quorate_output::Problem;

use super::explain::visible;
use super::read::{Parsed, load, parse, parse_failed};
use super::roles::RoleConfig;

/// Reads a role's configuration, and refuses one that the role cannot run with.
pub fn read_checked<T: RoleConfig>(path: &Path) -> Result<T, Problem> {
    read(path).map(|parsed| parsed.value)
}

/// As [`read_checked`], with the warnings to log at a start.
pub fn read_with_warnings<T: RoleConfig>(path: &Path) -> Result<(T, Vec<String>), Problem> {
    let parsed: Parsed<T> = read(path)?;
    let warnings = [parsed.value.deprecations(), mistakes(&parsed)].concat();
    Ok((parsed.value, warnings))
}

/// `--check-config`: checks the configuration and every file that it names. Returns the warnings.
pub fn check<T: RoleConfig>(path: &Path) -> Result<Vec<String>, Problem> {
    let parsed: Parsed<T> = read(path)?;
    let config = &parsed.value;
    let (mut errors, mut warnings) = (mistakes(&parsed), config.deprecations());
    if let Some((files, expected)) = config.certificates().filter(|_| !config.enrols()) {
        errors.extend(inspect(files, &expected));
    }
    errors.extend(config.key_error());
    match config.conflicts() {
        Ok(conflicts) => warnings.extend(conflicts),
        Err(error) => errors.push(error),
    }
    refuse(path, &parsed, &errors)?;
    Ok(warnings)
}

fn read<T: RoleConfig>(path: &Path) -> Result<Parsed<T>, Problem> {
    let parsed: Parsed<T> = parse(&load(path)?).map_err(|mistake| parse_failed(path, &mistake))?;
    refuse(path, &parsed, &parsed.value.validation_errors())?;
    Ok(parsed)
}

/// Problems that do not prevent a start by themselves.
fn mistakes<T: RoleConfig>(parsed: &Parsed<T>) -> Vec<String> {
    let ignored = parsed.ignored_keys().into_iter();
    let ignored = ignored.map(|field| format!("{field}: has no value and is ignored. Set it, or remove the line"));
    let files = parsed.value.files().into_iter();
    let files = files.filter_map(|(field, path, check)| Some(format!("{field}: {}", check(&path).err()?)));
    let addresses = parsed
        .value
        .addresses()
        .into_iter()
        .filter(|(_, address)| !is_address(address));
    let addresses =
        addresses.map(|(field, address)| format!("{field}: found `{}`, expected one `host:port`", visible(address)));
    ignored
        .chain(parsed.pasted_values())
        .chain(files)
        .chain(addresses)
        .collect()
}

fn is_address(address: &str) -> bool {
    let is_host = |host: &str| !host.is_empty() && host.chars().all(|c| c.is_ascii_alphanumeric() || "-._".contains(c));
    address.parse::<SocketAddr>().is_ok()
        || address.rsplit_once(':').is_some_and(|(host, port)| {
            (is_host(host) || host.parse::<std::net::IpAddr>().is_ok()) && port.parse::<u16>().is_ok()
        })
}

/// Fails with one line per error, unless `errors` is empty.
fn refuse<T>(path: &Path, parsed: &Parsed<T>, errors: &[String]) -> Result<(), Problem> {
    if errors.is_empty() {
        return Ok(());
    }
    let located: Vec<String> = errors.iter().map(|error| parsed.locate(error)).collect();
    Err(parse_failed(path, &located.join(&format!("\n{}:", path.display()))))
}
