//! Atomic replacement of files: [`replace()`] is the only write-and-rename in the workspace.

mod replace;

pub use replace::{Options, replace};
