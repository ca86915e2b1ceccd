//! Copies MariaDB objects between servers, and compares what a user would read on both. Adoption and restore share it.
//!
//! ```text
//! Catalog::read ─► Table::create ─► Loading::plan ─► Table::copy_rows ─► Program::create
//!       └─────────► Catalog::differences, Table::compare_rows ◄──────────────────┘
//! ```
//!
//! `mariadb-dump` cannot do this. It rounds FLOAT values, loses characters in labels and defaults, and recomputes stored generated
//! columns in UTC. What this crate cannot reproduce either is a [`Refusal`].

mod catalog;
mod checksum;
mod column;
mod error;
mod generated;
mod lists;
mod literals;
mod program;
mod references;
mod refusal;
mod rows;
mod session;
mod syntax;
mod table;
pub mod zone;

pub use catalog::{Catalog, database_options, definers, filer_schemas};
pub use checksum::Comparison;
pub use error::{Error, ErrorKind, Result, tolerate};
pub use generated::Loading;
pub use lists::{list, sample};
pub use literals::alter_table;
pub use program::{Kind, Program};
pub use references::{Key, KeyColumn};
pub use refusal::Refusal;
pub use session::{CONNECT_TIMEOUT, LONG, PACKET_MAX_BYTES, SHORT, Session, bytes, field, text};
pub use table::Table;
