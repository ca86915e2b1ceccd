//! A test program, and one of its tests.

use std::path::PathBuf;

/// Programs whose tests share one lab, and therefore one process.
const SHARED: [&str; 3] = ["quorate-chaos::router", "quorate-chaos::redis", "quorate-chaos::s3"];

/// A test program.
#[derive(Debug)]
pub(super) struct Binary {
    /// As nextest names it in filters: `package` or `package::target`.
    pub(super) id: String,
    pub(super) package: String,
    pub(super) target: String,
    pub(super) path: PathBuf,
    pub(super) folder: PathBuf,
}

/// One test.
#[derive(Debug)]
pub(super) struct Test {
    pub(super) binary: String,
    pub(super) name: String,
    pub(super) suite: String,
    /// It is marked `#[ignore]`, or needs a privilege that this process lacks.
    pub(super) skipped: bool,
}

impl Binary {
    pub(super) fn shares_a_lab(&self) -> bool {
        SHARED.contains(&self.id.as_str())
    }

    pub(super) fn starts_quorate(&self) -> bool {
        self.id.starts_with("quorate-chaos::") || self.id.starts_with("quorate::")
    }
}
