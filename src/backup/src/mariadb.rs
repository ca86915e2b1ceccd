//! MariaDB: base backups, the binlog archive and point-in-time restore.

pub mod archive;
pub mod restore;
