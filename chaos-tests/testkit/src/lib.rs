//! Fixtures for tests that start real servers. All of them are safe to use from concurrent test processes.
//!
//! ```text
//!   ports          TCP ports that no other test gets
//!   scratch        temporary directories, on tmpfs where possible
//!   profile        Cargo's output directory, which has the programs under test
//!   template       directories that are built once and cached between runs
//!   disk           a file system that can lose power
//!   faulty_disk    a disk that can fail reads
//!   mariadb        a plain `mariadbd` that ends with its test
//!   rng            seeded random numbers that are the same in every build
//!   prerequisite   failures that name a missing program or privilege
//! ```
//!
//! The kit depends on no product crate, so the tests of every crate can use it.

mod disk;
mod faulty_disk;
mod fuse;
mod mariadb;
mod ports;
mod prerequisite;
mod profile;
mod rng;
mod router;
mod scratch;
mod template;

pub use disk::{Disk, FileSystem, enter_mount_namespace};
pub use faulty_disk::FaultyDisk;
pub use mariadb::{Mariadb, mariadb_template};
pub use ports::{free_address, free_port, free_port_at, free_port_block};
pub use prerequisite::{program, require_root};
pub use profile::profile_dir;
pub use rng::Rng;
pub use router::minimal_router_config;
pub use scratch::scratch;
