//! The command line's output: console, tables, progress, exit codes, and errors with a remedy.

pub mod api;
mod console;
mod escape;
mod exit;
pub mod job;
mod operator;
mod page;
mod problem;
mod progress;
pub mod status;
mod table;
pub mod time;
pub mod timeout;

pub use console::{ColorChoice, Console};
pub use escape::{escape, escape_json};
pub use exit::{EXIT_CODES, Exit};
pub use operator::{default_reason, interrupted};
pub use page::Page;
pub use problem::{Problem, exit_of};
pub use progress::Progress;
pub use table::{Tone, fields, table};
