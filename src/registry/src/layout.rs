//! Triton's model directory: reading one from disk, and the rules that the client and the server both check.

mod mlflow;
mod rules;
mod source;
#[cfg(test)]
mod tests;

pub(crate) use rules::{check_content, check_manifest, implied_backend};
pub use source::{Selection, Source};
