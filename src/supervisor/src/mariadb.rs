//! MariaDB: one state [`machine`] per cluster decides, and the main event loop (`core`) executes their effects.

pub(crate) mod controllers;
pub(crate) mod core;
pub mod machine;
