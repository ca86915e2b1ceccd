//! `notify`: tests the supervisors' notifications.

use quorate_api::rest::NotifyTestReply;
use quorate_output::api::problem;
use quorate_output::{Console, Exit};

use super::connect::client;
use super::global::Global;

#[derive(Debug, Clone, Copy, clap::Subcommand)]
pub(super) enum NotifyVerb {
    /// Let the leading supervisor send a sample message on each channel
    Test,
}

pub(super) async fn run(console: Console, global: &Global, verb: NotifyVerb) -> anyhow::Result<Exit> {
    let NotifyVerb::Test = verb;
    let reply = client(global)?.post::<NotifyTestReply>("/v1/notify/test", &()).await;
    let reply = reply.map_err(problem)?;
    if console.json {
        console.document(&reply)?;
    } else {
        for it in &reply.deliveries {
            let outcome = it
                .error
                .as_ref()
                .map_or_else(|| "sent".to_owned(), |error| format!("FAILED: {error}"));
            console.line(format_args!(
                "{}, from supervisor {}: {outcome}",
                it.channel, reply.sent_by
            ));
        }
    }
    let has_failed = reply.deliveries.iter().any(|it| it.error.is_some());
    Ok(if has_failed { Exit::Failure } else { Exit::Ok })
}
