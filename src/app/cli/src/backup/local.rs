//! Commands that read the repository in this process, without a tier.

use std::path::PathBuf;

use quorate_backup::repository::{Repository, RepositoryConfig};
use quorate_deploy::config::read_checked;

#[derive(Debug, Clone, clap::Args)]
#[command(group = clap::ArgGroup::new("local").args(["repository", "config"]))]
pub(crate) struct RepositoryOptions {
    /// Read this folder or s3://BUCKET/PREFIX directly, without a tier. S3 settings come from the AWS_* variables
    #[arg(long, value_name = "LOCATION")]
    repository: Option<String>,
    /// The key of an encrypted repository
    #[arg(long, value_name = "FILE", requires = "local")]
    key: Option<PathBuf>,
    /// Take the repository and its key from a backup worker's configuration
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
}

impl RepositoryOptions {
    pub(crate) const fn is_given(&self) -> bool {
        self.repository.is_some() || self.config.is_some()
    }

    /// Opens the repository. Returns `None` if none was given.
    pub(crate) async fn open(&self) -> anyhow::Result<Option<Repository>> {
        let mut config = match (&self.repository, &self.config) {
            (Some(location), _) => RepositoryConfig {
                location: location.clone(),
                ..RepositoryConfig::default()
            },
            (None, Some(file)) => read_checked::<quorate_backup::Config>(file)?.repository,
            (None, None) => return Ok(None),
        };
        config.key_file = self.key.clone().or(config.key_file);
        Ok(Some(Box::pin(Repository::open(&config)).await?))
    }
}
