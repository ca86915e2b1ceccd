//! Reads the configuration files, one YAML file per role, and reports errors by line and field.

mod check;
mod explain;
mod files;
pub(crate) mod kubectl_yaml;
mod read;
mod roles;
mod schema;
mod spelling;
mod text;
pub mod yaml;

pub use check::{check, read_checked, read_with_warnings};
pub(crate) use files::password as check_password_file;
pub(crate) use read::read_values;
pub use roles::RoleConfig;
pub use schema::settings_schema;
pub use text::decode;
