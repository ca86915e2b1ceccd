//! Crash-safe changes to files. [`replace()`] is the only write-and-rename in the workspace, and [`truncate_saving_tail`] repairs a torn append.

mod replace;
mod tail;

pub use replace::{Options, replace};
pub use tail::{length_without_zeros, truncate_saving_tail};
