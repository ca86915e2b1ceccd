//! Tells the operator about failures, by webhook and mail.
//!
//! ```text
//!   status ─► failovers ─► notifier (when to send; no IO) ─► message ─► one queue per channel ─► receiver
//! ```

mod channel;
mod failovers;
mod message;
mod notifier;
#[cfg(test)]
mod tests;

pub(crate) use self::channel::{Channel, Outbox};
pub(crate) use self::message::Message;
pub(crate) use self::notifier::{Input, Notifier};
