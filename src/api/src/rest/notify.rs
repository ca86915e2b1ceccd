//! `POST /v1/notify/test`.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The result of sending a sample notification.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NotifyTestReply {
    /// The supervisor that sent it.
    pub sent_by: String,
    /// One for each configured channel.
    pub deliveries: Vec<DeliveryView>,
}

/// The result on one channel.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DeliveryView {
    /// `webhook` or `smtp`.
    pub channel: String,
    /// Why the receiver did not accept the message; none if it did.
    pub error: Option<String>,
}
