//! Types common to all engines: ids, time, epochs, findings and the log format number.

pub(crate) mod disk;
pub(crate) mod epoch;
pub(crate) mod finding;
pub(crate) mod finding_code;
pub(crate) mod format;
pub(crate) mod id;
pub(crate) mod moment;
