//! The options of `lab demo`.

use std::path::PathBuf;

/// The options of `lab demo`.
#[derive(Debug, Clone, clap::Args)]
pub struct DemoOptions {
    /// Tear everything down at the end; ends with 0 only if every guarantee held
    #[arg(long)]
    pub(super) once: bool,
    /// Print every stage, the status before and after, and all of the lab's addresses
    #[arg(long)]
    pub(super) verbose: bool,
    /// Show the inference platform with this Triton model directory, which needs a samples.json; repeat it to roll out further versions
    #[arg(long, value_name = "DIR")]
    pub(super) model: Vec<PathBuf>,
    /// Finally deploy this version, which must fail its checks and be rolled back
    #[arg(long, value_name = "DIR", requires = "model")]
    pub(super) broken_model: Option<PathBuf>,
}
