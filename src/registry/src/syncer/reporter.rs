//! Sends the pod's report to the registry and stores the orders that come back.

use std::fs;
use std::path::Path;
use std::time::Duration;

use tokio::time::timeout;
use tracing::{info, warn};

use super::Config;
use super::context::Context;
use super::state::State;
use crate::client::Client;
use crate::manifest::check_name;
use crate::rollout::{Orders, Report};
use crate::{Error, ErrorCode, Result};

/// A changed report is sent at once.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);

pub(super) fn connect(config: &Config) -> Result<Client> {
    let read = |path: &Path| fs::read(path).map_err(|error| Error::io("read", path, &error));
    let ca = config.ca_file.as_deref().map(read).transpose()?;
    Client::new(
        &config.registry,
        &crate::config::read_secret(&config.token_file)?,
        ca.as_deref(),
    )
}

pub(super) async fn run(context: &Context) {
    let mut last_error = None;
    loop {
        let report = context.read(State::report);
        // The registry acts on a trial's result, so a restarted syncer must still know it.
        context.save().await;
        match exchange(context, &report).await {
            Ok(orders) => {
                context.update(|state| state.receive(orders));
                context.save().await;
                if last_error.take().is_some() {
                    info!("the registry accepts reports again");
                }
            }
            Err(error) => {
                context.update(|state| state.is_connected = false);
                if last_error.replace(error.code) != Some(error.code) {
                    warn!(%error, hint = %error.hint, "cannot report to the registry; the last orders stay in effect");
                }
                if error.code == ErrorCode::Unauthenticated
                    && let Ok(client) = connect(&context.config)
                {
                    context.client.send_replace(client);
                }
            }
        }
        let changed = context.wait(|state| (state.report() != report).then_some(()));
        let _elapsed = timeout(REPORT_INTERVAL, changed).await;
    }
}

async fn exchange(context: &Context, report: &Report) -> Result<Orders> {
    let orders = context
        .client()
        .report(&context.config.pool, &context.pod, report)
        .await?;
    // The names become paths.
    for model in orders.models.keys().chain(
        orders
            .trial
            .iter()
            .flat_map(|trial| trial.with.keys().chain([&trial.model])),
    ) {
        check_name("model", model).map_err(|problem| Error::invalid(problem, "check the registry's URL"))?;
    }
    Ok(orders)
}
