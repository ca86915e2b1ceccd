//! MariaDB: one [`machine`] per cluster decides, and one task per machine executes its effects.

pub(crate) mod controllers;
pub(crate) mod core;
pub mod machine;
