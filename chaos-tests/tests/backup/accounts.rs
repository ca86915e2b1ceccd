//! Declared accounts and the rotation of secrets, on hosts in namespaces. The steps are in `accounts/accounts.sh`.

const SOURCES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/backup/accounts");
const MANUAL: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/clients.md");

fn run(scenario: &str) {
    crate::init::run_with_clients(
        &format!("{SOURCES}/accounts.sh"),
        &[scenario, MANUAL],
        SOURCES,
        "applications",
    );
}

/// Scenario: Two applications try each other's rows, keys, functions and objects, also by server-side copies, and reach none.
/// An account does not take over an existing user. A removed one is locked, and keeps its data.
#[test]
fn an_account_reaches_only_its_own_data() {
    run("isolation");
}

/// Scenario: Every secret of a site is rotated under load on all engines, with one interruption. No request fails. Every old
/// value works until the rotation is finished, and is then refused by every server, also in open sessions.
#[test]
fn every_secret_is_rotated_without_a_failed_request() {
    run("rotation");
}

/// Scenario: The primary's host dies during a rotation, which is finished by force. Then every disk is lost, and a backup from
/// before the rotation restores the data and the accounts, but no revoked password.
#[test]
fn a_rotation_survives_a_failover_and_a_restore() {
    run("recovery");
}

/// Scenario: MLflow, Optuna, Celery, Dramatiq, django-redis and `aws s3 sync` run by the manual's recipes, each under its own
/// account, and continue after the loss of a host with all that was acknowledged.
#[test]
fn real_applications_continue_after_the_loss_of_a_host() {
    run("applications");
}
