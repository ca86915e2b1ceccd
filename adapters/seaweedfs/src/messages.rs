//! The messages of each service, and those that they share. Fields that are not needed are left out; the numbers are SeaweedFS's.

pub(crate) mod filer;
pub(crate) mod master;
pub(crate) mod volume;

use prost::Message;

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Nothing {}

/// `VolumeConfigure` and `CreateEntry` answer with an error in words, or without one.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Created {
    #[prost(string, tag = "1")]
    pub(crate) error: String,
}

/// Without a target whoever is asked answers for itself.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Ping {
    #[prost(string, tag = "1")]
    pub(crate) target: String,
    #[prost(string, tag = "2")]
    pub(crate) kind: String,
}
