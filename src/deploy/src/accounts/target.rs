//! One cluster of a plan.

use quorate_output::{Exit, Problem};
use serde::{Deserialize, Serialize};

/// Where the cluster is, its administrator's login, and what it should have.
#[derive(Serialize, Deserialize)]
pub(super) struct Target<T> {
    pub(super) address: String,
    pub(super) user: String,
    pub(super) password: String,
    pub(super) wanted: T,
}

/// The refusal for a declared account whose name an engine has already given to another user.
pub(super) fn name_taken(engine: &str, name: &str) -> Problem {
    let what =
        format!("{engine} already has a user `{name}` that was not created for `accounts`, and it was left unchanged");
    Problem::new(what, "give the account another name, or drop that user first").exiting(Exit::Refused)
}
