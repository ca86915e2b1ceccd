//! Scenarios 44 and 50 to 74, by number.

mod abuse;
mod accounts;
mod between;
mod connection;
mod consistency;
mod ended;
mod errors;
mod failover;
mod isolation;
mod killed;
mod life;
mod packets;
mod pooling;
mod processlist;
mod reads;
mod replays;
mod replies;
mod restored;
mod shared;
mod state;
mod statements;
mod stops;
mod storm;
mod transactions;
mod upgrade;

use crate::Case;

/// Those that leave every server alive.
pub(crate) const QUIET: &[&[Case]] = &[
    packets::CASES,
    reads::CASES,
    consistency::CASES,
    transactions::CASES,
    state::CASES,
    connection::CASES,
    shared::CASES,
    errors::CASES,
    statements::CASES,
    accounts::CASES,
    abuse::CASES,
    ended::CASES,
    pooling::CASES,
    processlist::CASES,
];

/// Those that do not.
pub(crate) const KILLING: &[&[Case]] = &[
    stops::CASES,
    between::CASES,
    killed::CASES,
    isolation::CASES,
    consistency::FAULTS,
    storm::CASES,
    restored::CASES,
    failover::CASES,
    replays::CASES,
    replies::CASES,
    life::CASES,
    upgrade::CASES,
];
