//! Backup, restore and adoption on real servers, driven through the `quorate` binary.

#![expect(clippy::unwrap_used, reason = "a test that cannot continue stops")]

mod accounts;
mod adopt_live;
mod archive;
mod datadir;
mod harness;
mod init;
mod objects;
mod overwrite;
mod recipes;
mod redis_snapshots;
mod related;
mod revert;
mod scenarios;
mod schemas;
mod site;
mod tables;
mod zones;
