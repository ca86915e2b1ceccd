//! Objects that the filers list and whose content is gone.

use serde::{Deserialize, Serialize};

use crate::{Finding, FindingCode, Severity};

/// The most example paths that are kept, since the result goes into the Raft log.
const EXAMPLES_MAX: usize = 10;
/// Each example path is truncated to this many characters.
const PATH_MAX: usize = 300;

/// The result of comparing the filers' entries with the volumes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BrokenObjects {
    /// Objects with a chunk that is deleted, or on no running server.
    pub count: u64,
    /// The paths of the first few.
    pub examples: Vec<String>,
}

impl BrokenObjects {
    /// Counts a broken object, and keeps its path as an example if there is room.
    pub fn add(&mut self, path: &str) {
        self.count = self.count.saturating_add(1);
        if self.examples.len() < EXAMPLES_MAX {
            self.examples.push(path.chars().take(PATH_MAX).collect());
        }
    }

    /// The `objects.broken` finding, unless the count is zero.
    #[must_use]
    pub fn finding(&self) -> Option<Finding> {
        (self.count > 0).then(|| {
            let problem = format!(
                "the last scrub found {} objects with chunks that are deleted or on no running server, including {}",
                self.count,
                self.examples.join(", ")
            );
            let remedy = "start all volume servers. Restore, upload again or delete the objects, then run `quorate storage scrub`; \
                          `quorate storage check --scrub` lists them all";
            Finding::new(FindingCode::ObjectsBroken, Severity::Warning, problem, remedy.to_owned())
        })
    }
}
