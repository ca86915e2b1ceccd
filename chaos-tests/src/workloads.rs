//! What clients do meanwhile.

mod echo;
mod ledger;
mod set;
mod storm;

pub use echo::EchoWorkload;
pub use ledger::{LedgerWorkload, SHARD_KEYS, Sink};
pub use set::{History, Outcome, SetWorkload, Write};
pub use storm::{Calmed, Storm, each_once};
