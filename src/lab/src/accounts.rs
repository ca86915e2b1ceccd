//! The lab's MariaDB accounts and other secrets: random, in private files.

use std::fs;

use quorate_deploy::credentials::{self, random_secret};
use quorate_output::Problem;

use super::dir::LabDir;
use super::inventory::AccountEntry;

/// The application's account; may create and use database `app`.
pub(crate) const APP: &str = "app";
/// The administrator's account.
pub(crate) const ADMIN: &str = "admin";
/// The file with the S3 key of `app`, for the backup worker.
pub(crate) const S3_CREDENTIALS: &str = "s3-credentials";

/// Creates a random secret unless it exists.
pub(crate) fn ensure(dir: &LabDir, name: &str) -> anyhow::Result<()> {
    credentials::ensure(&dir.secret(name))
}

/// Reads an account's password from the secret file of the same name.
pub(crate) fn read(dir: &LabDir, user: &str) -> anyhow::Result<AccountEntry> {
    let path = dir.secret(user);
    let password = fs::read_to_string(&path).map_err(|error| {
        Problem::new(
            format!("cannot read `{}`", path.display()),
            "delete the lab's folder and run `quorate lab up`",
        )
        .because(error)
    })?;
    Ok(AccountEntry {
        user: user.to_owned(),
        password: password.trim_end().to_owned(),
    })
}

/// A short random id of lower-case letters and digits.
pub(crate) fn random_id() -> String {
    random_secret().to_ascii_lowercase().chars().take(6).collect()
}
