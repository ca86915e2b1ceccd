//! What people and programs see: console, tables, progress, exit codes, problems with a remedy.

mod console;
mod escape;
mod exit;
mod problem;
mod progress;
mod table;

pub(crate) use console::{ColorChoice, Console};
pub(crate) use escape::{escape, escape_json};
pub(crate) use exit::{EXIT_CODES, Exit};
pub(crate) use problem::{Problem, exit_of};
pub(crate) use progress::Progress;
pub(crate) use table::{Tone, fields, table};
