//! The protobuf messages of each service, and the shared ones. Unneeded fields are omitted; the field numbers are
//! SeaweedFS's.

pub(crate) mod filer;
pub(crate) mod master;
pub(crate) mod volume;

use prost::Message;

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Empty {}

/// The reply of `VolumeConfigure` and `CreateEntry`: an error message, which is empty on success.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct ErrorReply {
    #[prost(string, tag = "1")]
    pub(crate) error: String,
}

/// A ping request. Without a target, the called server answers for itself.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Ping {
    #[prost(string, tag = "1")]
    pub(crate) target: String,
    #[prost(string, tag = "2")]
    pub(crate) kind: String,
}
