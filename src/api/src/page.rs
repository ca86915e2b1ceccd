//! The files that the status page and the model registry's page share.

/// The style sheet.
pub const STYLE: &str = include_str!("page/style.css");
/// The module that builds and updates elements.
pub const DOM: &str = include_str!("page/dom.js");
