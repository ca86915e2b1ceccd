//! The `notify` section: who is told about failures.

use std::path::PathBuf;

use lettre::message::Mailbox;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

const RECIPIENTS_MAX: usize = 50;

/// Messages about failures, recoveries and failovers, and a daily one. At least one channel is required.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NotifyConfig {
    /// Post each message as JSON with a field `text`, as Mattermost and Slack accept it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub webhook: Option<WebhookConfig>,
    /// Send each message as mail.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub smtp: Option<SmtpConfig>,
    /// PEM file with the CAs of the receivers' certificates; by default, those of the system.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca: Option<PathBuf>,
}

/// A webhook. Set either `url` or `url_file`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct WebhookConfig {
    /// The `http` or `https` URL.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    /// A file with the URL, for one that contains a token. It is read for each message.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub url_file: Option<PathBuf>,
}

/// A mail server, and the recipients.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SmtpConfig {
    /// `host:port` of the server.
    pub server: String,
    /// How the connection is encrypted.
    #[serde(default)]
    pub tls: SmtpTls,
    /// The sender's address.
    pub from: String,
    /// The recipients' addresses.
    pub to: Vec<String>,
    /// The login, if the server needs one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// A file with its password. It is read for each message.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password_file: Option<PathBuf>,
}

/// The encryption of a connection to a mail server.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum SmtpTls {
    /// STARTTLS is required.
    #[default]
    Starttls,
    /// TLS from the first byte, usually on port 465.
    Implicit,
    /// No encryption.
    None,
}

impl NotifyConfig {
    /// Validates the section. Files are not read, because they may exist only on the supervisors' hosts.
    ///
    /// # Errors
    /// Names the invalid key and how to correct it.
    pub fn check(&self) -> Result<(), String> {
        if self.webhook.is_none() && self.smtp.is_none() {
            return Err("notify has no channel; add `webhook` or `smtp`".to_owned());
        }
        let files = [
            ("ca", self.ca.as_ref()),
            (
                "webhook.url_file",
                self.webhook.as_ref().and_then(|it| it.url_file.as_ref()),
            ),
            (
                "smtp.password_file",
                self.smtp.as_ref().and_then(|it| it.password_file.as_ref()),
            ),
        ];
        if let Some((key, _)) = files.iter().find(|(_, file)| file.is_some_and(|it| it.is_relative())) {
            return Err(format!(
                "notify.{key} is relative; give the absolute path at which the supervisors read it"
            ));
        }
        self.webhook.iter().try_for_each(WebhookConfig::check)?;
        self.smtp.iter().try_for_each(SmtpConfig::check)
    }
}

impl WebhookConfig {
    fn check(&self) -> Result<(), String> {
        match (&self.url, &self.url_file) {
            (Some(url), None) if parse_url(url).is_none() => {
                Err("notify.webhook.url is not an `http` or `https` URL".to_owned())
            }
            (Some(_), None) | (None, Some(_)) => Ok(()),
            (Some(_), Some(_)) | (None, None) => Err("notify.webhook needs either `url` or `url_file`".to_owned()),
        }
    }
}

pub(crate) fn parse_url(text: &str) -> Option<reqwest::Url> {
    let url = reqwest::Url::parse(text).ok();
    url.filter(|url| matches!(url.scheme(), "http" | "https"))
}

impl SmtpConfig {
    fn check(&self) -> Result<(), String> {
        if self.host_and_port().is_none() {
            let server = self.server.escape_debug();
            return Err(format!("notify.smtp.server `{server}` is not `host:port`"));
        }
        if !(1..=RECIPIENTS_MAX).contains(&self.to.len()) {
            return Err(format!("notify.smtp.to needs 1 to {RECIPIENTS_MAX} addresses"));
        }
        let mut addresses = self.to.iter().chain([&self.from]);
        if let Some(wrong) = addresses.find(|it| it.parse::<Mailbox>().is_err()) {
            return Err(format!("notify.smtp: `{}` is not a mail address", wrong.escape_debug()));
        }
        if self.user.is_some() != self.password_file.is_some() {
            return Err("notify.smtp needs both `user` and `password_file`, or neither".to_owned());
        }
        if self.user.is_some() && self.tls == SmtpTls::None {
            return Err(
                "notify.smtp would send its password unencrypted; set `tls` to `starttls` or `implicit`".to_owned(),
            );
        }
        Ok(())
    }

    pub(crate) fn host_and_port(&self) -> Option<(&str, u16)> {
        let (host, port) = self.server.rsplit_once(':')?;
        let host = host.trim_matches(['[', ']']);
        let is_plain = host.chars().all(|it| it.is_ascii_alphanumeric() || "-_.:".contains(it));
        let port = port.parse().ok().filter(|port| *port > 0)?;
        (is_plain && !host.is_empty()).then_some((host, port))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn each_mistake_names_its_key() {
        let valid = json!({
            "webhook": {"url": "https://chat.example/hooks/x"},
            "smtp": {"server": "mail:587", "tls": "starttls", "from": "q@example.org", "to": ["Ops <o@example.org>"],
                "user": "q", "password_file": "/etc/password"},
        });
        let check = |value: Value| serde_json::from_value::<NotifyConfig>(value).unwrap().check();
        assert_eq!(check(valid.clone()), Ok(()));
        for (field, value, named) in [
            ("", json!({}), "no channel"),
            ("/webhook", json!({}), "either"),
            ("/webhook/url", json!("file:///etc/passwd"), "webhook.url"),
            ("/smtp/server", json!("mail"), "smtp.server"),
            ("/smtp/server", json!("smtp://mail:25"), "smtp.server"),
            ("/smtp/to", json!([]), "smtp.to"),
            (
                "/smtp/from",
                json!("q@example.org\r\nBcc: x@example.org"),
                "not a mail address",
            ),
            ("/smtp/user", Value::Null, "both"),
            ("/smtp/password_file", json!("password"), "relative"),
            ("/smtp/tls", json!("none"), "unencrypted"),
        ] {
            let mut wrong = valid.clone();
            *wrong.pointer_mut(field).unwrap() = value;
            let error = check(wrong).unwrap_err();
            assert!(error.contains(named), "{field}: {error}");
        }
    }
}
