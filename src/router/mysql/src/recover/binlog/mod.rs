//! Decodes a binlog stream into events, rows and event groups (transactions). No I/O.
#![cfg_attr(
    not(test),
    deny(
        clippy::indexing_slicing,
        clippy::arithmetic_side_effects,
        clippy::cast_possible_truncation
    )
)]

pub(super) mod binlog_search;
pub(super) mod event;
pub(super) mod rows;
pub(super) mod tally;
