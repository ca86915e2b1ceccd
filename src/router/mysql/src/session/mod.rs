//! One client session of the read/write listener. `driver/` has the type `Session` and all I/O; start there. The other
//! modules are its state and the decisions made from it.
//!
//! ```text
//!   reply ─► update ─► state (journal, pins, resources, statements) ─┬─► route: which server, and why
//!   statement ─► sql::classify ─► statement profile ─────────────────┤
//!                                                                    └─► backend_state: state to restore
//! ```

pub(crate) mod backend_state;
pub(crate) mod consistency;
pub(crate) mod defaults;
pub(crate) mod diagnostics;
mod driver;
mod follow_up;
pub(crate) mod interrupted;
pub(crate) mod journal;
pub(crate) mod last_insert_id;
pub(crate) mod multi_statement;
pub(crate) mod needs;
pub(crate) mod observed;
pub(crate) mod pins;
pub(crate) mod read_only;
pub(crate) mod request;
pub(crate) mod resource_change;
pub(crate) mod resources;
mod retry;
pub(crate) mod route;
mod settings;
pub(crate) mod state;
pub(crate) mod statements;
pub(crate) mod transaction_log;
pub(crate) mod update;

pub use self::driver::ReadWriteListener;
pub(crate) use self::driver::Session;
