//! Delivers messages. Each channel has its own queue and task, so a slow receiver delays only itself.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use lettre::message::header::ContentType;
use lettre::transport::smtp::authentication::Credentials;
use lettre::transport::smtp::client::{Certificate, CertificateStore, Tls, TlsParameters};
use lettre::{AsyncSmtpTransport, AsyncTransport as _, Tokio1Executor};
use metrics::counter;
use quorate_api::chain;
use reqwest::StatusCode;
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::{info, warn};

use super::message::Message;
use crate::config::{NotifyConfig, SmtpConfig, SmtpTls, WebhookConfig, parse_url};

/// The limit of one attempt. It is below that of an API request, which a test message must fit.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(7);
const RETRY_AFTER: Duration = Duration::from_secs(10);
/// Together, about an hour.
const ATTEMPTS_MAX: u32 = 300;
const QUEUE_MAX: usize = 64;

/// One way to reach the operator.
#[derive(Debug, Clone)]
pub(crate) struct Channel {
    receiver: Receiver,
    config: Arc<NotifyConfig>,
}

#[derive(Debug, Clone)]
enum Receiver {
    Webhook(WebhookConfig),
    Smtp(SmtpConfig),
}

/// Why a message was not delivered. The text has no URL or password.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Failure {
    #[error("{0}")]
    Transient(String),
    /// The receiver would refuse this message again.
    #[error("{0}")]
    Refused(String),
}

fn transient(error: impl std::error::Error + 'static) -> Failure {
    Failure::Transient(chain(&error))
}

impl Channel {
    /// The configured channels.
    pub(crate) fn all(config: &NotifyConfig) -> Vec<Self> {
        let receivers = [
            config.webhook.clone().map(Receiver::Webhook),
            config.smtp.clone().map(Receiver::Smtp),
        ];
        let config = Arc::new(config.clone());
        let channel = |receiver| Self {
            receiver,
            config: config.clone(),
        };
        receivers.into_iter().flatten().map(channel).collect()
    }

    pub(crate) const fn name(&self) -> &'static str {
        match self.receiver {
            Receiver::Webhook(_) => "webhook",
            Receiver::Smtp(_) => "smtp",
        }
    }

    /// Makes one attempt.
    pub(crate) async fn send(&self, message: &Message) -> Result<(), Failure> {
        let attempt = Box::pin(async {
            let ca = match &self.config.ca {
                Some(file) => Some(read(file).await?),
                None => None,
            };
            match &self.receiver {
                Receiver::Webhook(webhook) => post(webhook, ca, message).await,
                Receiver::Smtp(smtp) => mail(smtp, ca, message).await,
            }
        });
        let late = |_| Failure::Transient(format!("no answer within {ATTEMPT_TIMEOUT:?}"));
        timeout(ATTEMPT_TIMEOUT, attempt).await.map_err(late)?
    }

    async fn deliver(self, mut queue: mpsc::Receiver<Message>) {
        while let Some(message) = queue.recv().await {
            let (channel, kind, mut outcome) = (self.name(), message.kind, "dropped");
            for attempt in 0..ATTEMPTS_MAX {
                match self.send(&message).await {
                    Ok(()) => {
                        info!(channel, ?kind, "sent a notification");
                        outcome = "sent";
                        break;
                    }
                    Err(Failure::Refused(error)) => {
                        warn!(channel, error, "a notification was refused");
                        break;
                    }
                    Err(error) if attempt == 0 => warn!(channel, %error, "cannot send a notification; retrying"),
                    Err(_) => {}
                }
                count(channel, "retried");
                sleep(RETRY_AFTER).await;
            }
            count(channel, outcome);
        }
    }
}

/// The queues of all channels.
#[derive(Debug)]
pub(crate) struct Outbox(Vec<(&'static str, mpsc::Sender<Message>)>);

impl Outbox {
    pub(crate) fn start(channels: &[Channel], stop: &CancellationToken) -> Self {
        let tasks = TaskTracker::new();
        let queues = channels.iter().map(|channel| {
            let (sender, queue) = mpsc::channel(QUEUE_MAX);
            tasks.spawn(stop.clone().run_until_cancelled_owned(channel.clone().deliver(queue)));
            (channel.name(), sender)
        });
        Self(queues.collect())
    }

    /// Never waits.
    pub(crate) fn push(&self, message: &Message) {
        for (channel, queue) in &self.0 {
            if queue.try_send(message.clone()).is_err() {
                warn!(channel, "dropped a notification, because {QUEUE_MAX} are waiting");
                count(channel, "dropped");
            }
        }
    }
}

fn count(channel: &'static str, outcome: &'static str) {
    counter!("quorate_notifications_total", "channel" => channel, "outcome" => outcome).increment(1);
}

async fn read(file: &Path) -> Result<String, Failure> {
    let text = tokio::fs::read_to_string(file).await;
    let text = text.map_err(|error| Failure::Transient(format!("cannot read {}: {error}", file.display())))?;
    Ok(text.trim_end_matches(['\r', '\n']).to_owned())
}

async fn post(config: &WebhookConfig, ca: Option<String>, message: &Message) -> Result<(), Failure> {
    let url = match &config.url_file {
        Some(file) => read(file).await?,
        None => config.url.clone().unwrap_or_default(),
    };
    let url =
        parse_url(&url).ok_or_else(|| Failure::Transient("`url_file` has no `http` or `https` URL".to_owned()))?;
    let mut client = reqwest::Client::builder()
        .no_proxy()
        .redirect(reqwest::redirect::Policy::none());
    // Plain HTTP must also work in an image without any CA.
    if ca.is_some() || url.scheme() == "http" {
        let roots = reqwest::Certificate::from_pem_bundle(ca.unwrap_or_default().as_bytes());
        client = client.tls_certs_only(roots.map_err(transient)?);
    }
    let request = client.build().map_err(transient)?.post(url).json(&message.json());
    let response = request.send().await.map_err(|error| transient(error.without_url()))?;
    let (status, is_busy) = (
        response.status(),
        [StatusCode::REQUEST_TIMEOUT, StatusCode::TOO_MANY_REQUESTS],
    );
    let problem = format!("the receiver answered {status}");
    if status.is_success() {
        Ok(())
    } else if status.is_server_error() || is_busy.contains(&status) {
        Err(Failure::Transient(problem))
    } else {
        Err(Failure::Refused(problem))
    }
}

async fn mail(config: &SmtpConfig, ca: Option<String>, message: &Message) -> Result<(), Failure> {
    let (host, port) = config.host_and_port().unwrap_or_default();
    let mut mail = lettre::Message::builder().from(config.from.parse().map_err(transient)?);
    for recipient in &config.to {
        mail = mail.to(recipient.parse().map_err(transient)?);
    }
    let mail = mail
        .message_id(None)
        .subject(message.subject())
        .header(ContentType::TEXT_PLAIN);
    let mail = mail.body(message.text()).map_err(transient)?;
    let parameters = || {
        let mut parameters = TlsParameters::builder(host.to_owned());
        if let Some(ca) = &ca {
            let roots = Certificate::from_pem(ca.as_bytes())?;
            parameters = parameters
                .certificate_store(CertificateStore::None)
                .add_root_certificate(roots);
        }
        parameters.build_rustls()
    };
    let tls = match config.tls {
        SmtpTls::Starttls => Tls::Required(parameters().map_err(transient)?),
        SmtpTls::Implicit => Tls::Wrapper(parameters().map_err(transient)?),
        SmtpTls::None => Tls::None,
    };
    let mut transport = AsyncSmtpTransport::<Tokio1Executor>::builder_dangerous(host)
        .port(port)
        .tls(tls);
    if let Some((user, file)) = config.user.as_ref().zip(config.password_file.as_ref()) {
        transport = transport.credentials(Credentials::new(user.clone(), read(file).await?));
    }
    match transport.build::<Tokio1Executor>().send(mail).await {
        Ok(_) => Ok(()),
        Err(error) if error.is_permanent() => Err(Failure::Refused(error.to_string())),
        Err(error) => Err(Failure::Transient(error.to_string())),
    }
}
