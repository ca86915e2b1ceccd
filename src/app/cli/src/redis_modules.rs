//! `--module-dir`: loads the modules that a Redis image bundles, in place of its entrypoint.

use std::path::PathBuf;
use std::{fs, io};

use anyhow::Context as _;

#[derive(Debug, Clone, clap::Args)]
pub(super) struct Modules {
    /// Load every module (*.so) in this directory, if it exists
    #[arg(long, value_name = "DIR")]
    module_dir: Option<PathBuf>,
}

impl Modules {
    /// The arguments to append to the server's command line.
    pub(super) fn arguments(&self) -> anyhow::Result<Vec<String>> {
        let Some(dir) = &self.module_dir else {
            return Ok(Vec::new());
        };
        let listed: io::Result<Vec<PathBuf>> =
            fs::read_dir(dir).and_then(|entries| entries.map(|it| Ok(it?.path())).collect());
        let mut paths = match listed {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            listed => listed.with_context(|| format!("listing the Redis modules in `{}`", dir.display()))?,
        };
        paths.retain(|path| {
            path.extension().is_some_and(|it| it == "so")
                && path.metadata().is_ok_and(|it| it.is_file() && it.len() > 0)
        });
        paths.sort();
        let mut arguments = Vec::new();
        for path in paths {
            // The server changes its directory before it loads modules.
            arguments.extend([
                "--loadmodule".to_owned(),
                std::path::absolute(path)?.display().to_string(),
            ]);
        }
        Ok(arguments)
    }
}
