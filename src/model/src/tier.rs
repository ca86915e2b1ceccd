//! What all engines share: ids, time, epochs, findings and the format number. Nothing here names an engine.

pub(crate) mod disk;
pub(crate) mod epoch;
pub(crate) mod finding;
pub(crate) mod format;
pub(crate) mod id;
pub(crate) mod moment;
