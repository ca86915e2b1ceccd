//! Sample requests: the `samples.json` of a version, which each pod runs before it serves that version.

mod datatype;
mod sample;
pub(crate) mod synthetic;
#[cfg(test)]
mod tests;

pub use sample::{Sample, parse};
