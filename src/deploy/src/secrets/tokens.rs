//! Keeps the records of the admin token in `tokens.json` equal to its state. The other records are the operator's.

use std::fs;
use std::path::Path;

use anyhow::Context as _;
use quorate_api::rest::{AccessRole, TokenRecord, token_hash};
use quorate_api::rotation::RotationStage;
use quorate_output::Problem;

use super::state::State;
use crate::credentials::replace_private;

const RECORDS: &str = "tokens.json";
const NAME: &str = "admin";

/// Reads the token `name` in `dir`, and creates or updates its records.
pub(super) fn open(dir: &Path, name: &str) -> anyhow::Result<State> {
    let (is_missing, has_state) = (!dir.join(name).exists(), State::read(dir, name)?.is_some());
    let (state, path) = (State::open(dir, name)?, dir.join(RECORDS));
    if path.exists() && !is_missing && state.stage().is_none() {
        return Ok(state);
    }
    let present = if path.exists() { read(&path)? } else { Vec::new() };
    let mut records = present.clone();
    if is_missing && !has_state {
        // The token was deleted on a site of release 0.3.0 or older, so only its record's name identifies it.
        records.retain(|it| it.name != NAME);
    }
    let records = updated(records, &state);
    if records != present {
        replace_private(&path, &serde_json::to_vec_pretty(&records)?)?;
    }
    Ok(state)
}

fn read(path: &Path) -> anyhow::Result<Vec<TokenRecord>> {
    let bytes = fs::read(path).with_context(|| format!("reading `{}`", path.display()))?;
    let invalid = |error| {
        Problem::usage(
            format!("`{}` is not a list of token records", path.display()),
            "correct it",
        )
        .because(error)
    };
    Ok(serde_json::from_slice(&bytes).map_err(invalid)?)
}

/// A new value inherits the name and the role of the old one.
fn updated(mut records: Vec<TokenRecord>, state: &State) -> Vec<TokenRecord> {
    let other = state.other().map(|it| token_hash(it.value()));
    let known = [Some(token_hash(state.current().value())), other.clone()];
    let model = records.iter().find(|it| known.contains(&Some(it.sha256.clone())));
    let model = model.cloned().unwrap_or_else(|| TokenRecord {
        name: NAME.to_owned(),
        role: AccessRole::Admin,
        clusters: None,
        sha256: String::new(),
    });
    for sha256 in state.accepted().iter().map(|it| token_hash(it.value())) {
        if records.iter().all(|it| it.sha256 != sha256) {
            records.push(TokenRecord {
                sha256,
                ..model.clone()
            });
        }
    }
    if state.stage() == Some(RotationStage::Revoking) {
        records.retain(|it| Some(&it.sha256) != other.as_ref());
    }
    records
}

#[cfg(test)]
mod tests {
    use quorate_api::rest::Tokens;

    use super::*;

    fn with_other_token(dir: &Path) -> String {
        let first = open(dir, "token").unwrap().current().value().to_owned();
        let mut records = read(&dir.join(RECORDS)).unwrap();
        records.push(TokenRecord {
            name: "grafana".to_owned(),
            sha256: token_hash("of-grafana"),
            ..records[0].clone()
        });
        fs::write(dir.join(RECORDS), serde_json::to_vec(&records).unwrap()).unwrap();
        first
    }

    fn accepts(dir: &Path, tokens: [&str; 3]) -> [bool; 3] {
        let records = Tokens::load(&dir.join(RECORDS)).unwrap();
        tokens.map(|it| records.find(it).is_some())
    }

    #[test]
    fn a_token_that_was_deleted_on_an_older_site_is_revoked() {
        let dir = tempfile::tempdir().unwrap();
        let leaked = with_other_token(dir.path());
        for file in ["token", "token.state"] {
            fs::remove_file(dir.path().join(file)).unwrap();
        }
        let new = open(dir.path(), "token").unwrap();
        assert_eq!(
            accepts(dir.path(), [&leaked, new.current().value(), "of-grafana"]),
            [false, true, true]
        );
    }

    #[test]
    fn a_rotation_changes_only_the_admin_tokens_records() {
        let dir = tempfile::tempdir().unwrap();
        let (dir, old) = (dir.path(), with_other_token(dir.path()));
        let mut state = open(dir, "token").unwrap().prepare(dir, "token").unwrap();
        let new = state.other().unwrap().value().to_owned();
        for is_old_valid in [true, true, false, false] {
            state.write(dir, "token").unwrap();
            state = open(dir, "token").unwrap().advance();
            assert_eq!(accepts(dir, [&old, &new, "of-grafana"]), [is_old_valid, true, true]);
        }
    }
}
