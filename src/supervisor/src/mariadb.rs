//! MariaDB: one [`machine`] per cluster decides, and one task per machine executes its effects.

pub(crate) mod core;
pub(crate) mod lanes;
pub mod machine;
