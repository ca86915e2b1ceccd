//! Keeps clients from seeing OK for a write that no replica has, in the cases that semi-sync does not cover.
//!
//! ```text
//!  command ─► lexer ─► statement ─► refused if it disables the binlog (unlogged)
//!                          │
//!  reply ───► replies ◄────┘        which commits can this reply report?
//!                └─► barrier        delayed until the ack set has them
//! ```

mod assignments;
mod barrier;
mod lexer;
mod ok_packet;
mod replies;
mod statement;
mod unlogged;

use quorate_mariadb::Layout;

pub(crate) use barrier::ReplyBarrier;
pub(crate) use replies::Replies;
pub(crate) use statement::{CommitEffect, Scanner};
pub(crate) use unlogged::{REFUSAL, UnloggedWrites};

/// Keeps clients from seeing OK for a write that no replica has, where semi-sync does not ensure that. All client
/// connections of one server share it.
#[derive(Debug)]
pub(crate) struct Durability {
    pub(crate) reply_barrier: ReplyBarrier,
    pub(crate) unlogged: UnloggedWrites,
}

impl Durability {
    pub(crate) fn new(layout: &Layout, allow_unlogged_writes: bool) -> Self {
        Self {
            reply_barrier: ReplyBarrier::new(layout),
            unlogged: UnloggedWrites::new(layout, allow_unlogged_writes),
        }
    }
}
