//! The person who runs a command: their name for the audit trail, and their Ctrl-C.

use anyhow::Context as _;

/// The audit reason when `--why` is omitted. It names the user and host, which in an outage is more useful than a
/// mandatory reason.
pub fn default_reason() -> String {
    let user = ["SUDO_USER", "USER", "LOGNAME"]
        .into_iter()
        .find_map(|name| std::env::var(name).ok());
    let host = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    let host = Some(host.trim())
        .filter(|host| !host.is_empty())
        .unwrap_or("an unknown host");
    format!(
        "no reason given, by {} on {host}",
        user.as_deref().unwrap_or("an unknown user")
    )
}

/// Waits for Ctrl-C or SIGTERM.
pub async fn interrupted() -> anyhow::Result<()> {
    let mut terminate =
        tokio::signal::unix::signal(tokio::signal::unix::SignalKind::terminate()).context("listening for SIGTERM")?;
    tokio::select! {
        done = tokio::signal::ctrl_c() => done.context("listening for Ctrl-C"),
        _ = terminate.recv() => Ok(()),
    }
}
