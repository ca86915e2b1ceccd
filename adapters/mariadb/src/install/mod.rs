//! Initialises a data directory, or verifies an existing one.
//!
//! A new directory is built beside its final path and renamed when complete, so a crash leaves either nothing or a
//! complete directory. Its accounts and tables are created with the binlog off, so all nodes start identical and
//! without transactions. (An armed primary could not create the replication account: no replica could log in to
//! acknowledge it.)

mod accounts;
mod bootstrap;
mod clone;
mod run;
mod time_zones;

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::binaries::Binaries;
use crate::durable;
use crate::identity::{Identity, IdentityError};
use crate::owner;
use crate::secrets::Secrets;

pub(crate) use accounts::{
    AGENT_PRIVILEGES, ROUTER_EXCESS_PRIVILEGES, ROUTER_PRIVILEGES, native_password_hash, router_grants,
    router_revocation,
};
pub use accounts::{init_file_sql, password_hash};
pub use clone::clone_initialised;
pub use time_zones::lacks_time_zone;

/// The data directory to create.
#[derive(Debug, Clone)]
pub struct InstallSpec {
    /// The final place of the data directory. Its parent must be on the same file system, hence not a mount point itself.
    pub datadir: PathBuf,
    /// Written into the new directory. Compared (cluster and node) with an existing one.
    pub identity: Identity,
    /// The accounts to create.
    pub secrets: Secrets,
    /// The operating system user that the server will run as. `None` for the current user.
    pub run_as: Option<String>,
}

/// The result of providing a data directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Installed {
    /// The directory was created with the requested identity.
    Created(Identity),
    /// The directory already existed. This is its own identity, whose incarnation and server ID may differ from the
    /// requested ones.
    Existing(Identity),
}

impl Installed {
    /// The directory's identity.
    #[must_use]
    pub const fn identity(&self) -> &Identity {
        match self {
            Self::Created(identity) | Self::Existing(identity) => identity,
        }
    }
}

/// A data directory could not be provided.
#[derive(Debug, thiserror::Error)]
pub enum InstallError {
    /// The directory belongs to another node, or its identity file is damaged.
    #[error("the data directory cannot be used")]
    Identity(#[from] IdentityError),
    /// The directory is not empty and was not created by an agent.
    #[error(
        "{} is not empty and was not created by an agent; nothing was touched. \
         Name an empty or missing directory below the volume's mount point. To start a cluster from existing data, \
         move it elsewhere and run `quorate adopt --datadir`",
        datadir.display()
    )]
    Unmanaged {
        /// The data directory.
        datadir: PathBuf,
    },
    /// A file operation failed.
    #[error("cannot prepare {}", path.display())]
    Files {
        /// The file or directory.
        path: PathBuf,
        /// The operating system's error.
        #[source]
        source: io::Error,
    },
    /// A program could not be run.
    #[error("cannot run {program}")]
    Run {
        /// The program.
        program: &'static str,
        /// The operating system's error.
        #[source]
        source: io::Error,
    },
    /// A program failed.
    #[error("{program} failed ({status}); last output: {tail}")]
    Failed {
        /// The program.
        program: &'static str,
        /// Its exit status.
        status: String,
        /// The end of its output. It never holds a password: those go in through standard input.
        tail: String,
    },
    /// A program took too long and was killed.
    #[error("{program} did not finish within {after:?}; is the disk overloaded?")]
    Timeout {
        /// The program.
        program: &'static str,
        /// The caller's timeout.
        after: Duration,
    },
}

/// Provides the data directory: checks an existing one, or creates it.
///
/// # Errors
/// See [`InstallError`]. Whatever fails, an existing directory is left untouched and a new one does not appear.
pub async fn prepare(binaries: &Binaries, spec: &InstallSpec, limit: Duration) -> Result<Installed, InstallError> {
    if let Some(found) = existing(&spec.datadir, &spec.identity)? {
        return Ok(Installed::Existing(found));
    }
    let staging = create_staging_dir(spec)?;
    run::install_db(binaries, spec, &staging, limit).await?;
    run::bootstrap(binaries, spec, &staging, limit).await?;
    finish(spec, &staging)?;
    Ok(Installed::Created(spec.identity.clone()))
}

/// The identity of an existing directory of this node. `None` if the directory is missing or empty.
fn existing(datadir: &Path, wanted: &Identity) -> Result<Option<Identity>, InstallError> {
    if let Some(found) = Identity::read(datadir)? {
        found.require(datadir, &wanted.cluster, &wanted.node)?;
        return Ok(Some(found));
    }
    match fs::read_dir(datadir).map(|mut entries| entries.next().is_some()) {
        Ok(true) => Err(InstallError::Unmanaged {
            datadir: datadir.to_owned(),
        }),
        Ok(false) => Ok(None),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(source) => Err(InstallError::Files {
            path: datadir.to_owned(),
            source,
        }),
    }
}

/// A fresh directory beside the final one; leftovers of interrupted attempts are removed.
fn create_staging_dir(spec: &InstallSpec) -> Result<PathBuf, InstallError> {
    let failed = |path: &Path| {
        let path = path.to_owned();
        move |source| InstallError::Files { path, source }
    };
    let datadir = &spec.datadir;
    let (Some(parent), Some(name)) = (datadir.parent(), datadir.file_name()) else {
        return Err(InstallError::Unmanaged {
            datadir: datadir.clone(),
        });
    };
    fs::create_dir_all(parent).map_err(failed(parent))?;
    owner::chown_files(spec.run_as.as_deref(), &[parent]).map_err(failed(parent))?;
    let prefix = format!("{}.new-", name.to_string_lossy());
    for entry in fs::read_dir(parent).map_err(failed(parent))? {
        let entry = entry.map_err(failed(parent))?;
        if entry.file_name().to_string_lossy().starts_with(&prefix) {
            fs::remove_dir_all(entry.path()).map_err(failed(&entry.path()))?;
        }
    }
    let staging = parent.join(format!("{prefix}{}", spec.identity.incarnation));
    fs::create_dir(&staging).map_err(failed(&staging))?;
    Ok(staging)
}

/// Marks the directory as complete and puts it in place, in that order.
fn finish(spec: &InstallSpec, staging: &Path) -> Result<(), InstallError> {
    spec.identity.write(staging)?;
    sync_tree(staging)
        .and_then(|()| fs::rename(staging, &spec.datadir))
        .and_then(|()| durable::sync_parent(&spec.datadir))
        .map_err(|source| InstallError::Files {
            path: spec.datadir.clone(),
            source,
        })
}

/// Syncs every file and directory, so that the rename cannot become durable before the content.
pub(crate) fn sync_tree(dir: &Path) -> io::Result<()> {
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            sync_tree(&entry.path())?;
        } else {
            fs::File::open(entry.path())?.sync_all()?;
        }
    }
    durable::sync_dir(dir)
}
