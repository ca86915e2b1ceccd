//! MySQL: sessions with read/write splitting (start at `split/`), and connections that are relayed unparsed (`tunnel.rs`).

pub(crate) mod auth;
pub(crate) mod backend;
pub(crate) mod door;
pub(crate) mod exchange;
pub(crate) mod fleet;
pub(crate) mod reach;
pub(crate) mod recover;
pub(crate) mod refusal;
pub(crate) mod relay;
pub(crate) mod session;
pub(crate) mod split;
pub(crate) mod sql;
pub(crate) mod stats;
pub(crate) mod stranded;
pub(crate) mod tunnel;
pub(crate) mod wire;
