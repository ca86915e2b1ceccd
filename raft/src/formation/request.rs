//! The message that passes a peer's bootstrap request to the formation task, which forms or joins the Raft group.

use tokio::sync::oneshot;

use crate::net::{FormRequest, WireError};

/// A peer's request to form a group with this node, and the channel for the reply.
#[derive(Debug)]
pub(crate) struct PendingFormRequest {
    pub(crate) request: FormRequest,
    pub(crate) reply: oneshot::Sender<Result<(), WireError>>,
}
