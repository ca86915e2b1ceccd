//! The content of a notification.

use quorate_api::rest::Health;
use serde::Serialize;

const SUBJECT_CHARS_MAX: usize = 200;

/// Why a message is sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Kind {
    Worsened,
    Recovered,
    Failover,
    QuorumLost,
    QuorumRegained,
    Daily,
    Test,
}

/// One notification.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct Message {
    pub(crate) kind: Kind,
    /// The tier's id.
    pub(crate) site: String,
    /// The supervisor that sends it.
    pub(crate) sender: String,
    /// The overall state.
    pub(crate) state: Health,
    /// The headline.
    pub(crate) summary: String,
    /// Further lines.
    pub(crate) details: Vec<String>,
    /// When it was written. Its delivery may be later.
    pub(crate) at_unix_ms: u64,
}

impl Message {
    /// A message that shows only that a channel works.
    pub(crate) fn sample(site: &str, sender: &str, state: Health, at_unix_ms: u64) -> Self {
        Self {
            kind: Kind::Test,
            site: site.to_owned(),
            sender: sender.to_owned(),
            state,
            summary: "this is a test of notifications".to_owned(),
            details: Vec::new(),
            at_unix_ms,
        }
    }

    fn headline(&self) -> String {
        let state = self.state.to_string().to_uppercase();
        one_line(&format!("[Quorate {}] {state}: {}", self.site, self.summary))
    }

    pub(super) fn subject(&self) -> String {
        self.headline().chars().take(SUBJECT_CHARS_MAX).collect()
    }

    pub(super) fn text(&self) -> String {
        let second = i64::try_from(self.at_unix_ms / 1000).ok();
        let time = second.and_then(|it| jiff::Timestamp::from_second(it).ok());
        let origin = format!("Supervisor {}, {}", self.sender, time.unwrap_or_default());
        let details = self.details.iter().map(|it| one_line(it));
        Vec::from_iter([self.headline()].into_iter().chain(details).chain([origin])).join("\n")
    }

    /// The body of a webhook. Chat servers must find no mention or link in `text`, which can quote a user.
    pub(super) fn json(&self) -> serde_json::Value {
        let text = self
            .text()
            .replace('&', "&amp;")
            .replace('<', "&lt;")
            .replace('>', "&gt;");
        let mut body = serde_json::json!(self);
        body["text"] = text.replace('@', "@\u{200b}").replace("](", "]\u{200b}(").into();
        body
    }
}

fn one_line(text: &str) -> String {
    text.replace(char::is_control, " ")
}
