//! The backup repository, the backup worker and restores.
