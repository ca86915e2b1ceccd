//! What a supervisor keeps on its own disk about a SeaweedFS, as JSON. It works without, only less well.

use std::fs;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use serde::Serialize;
use serde::de::DeserializeOwned;
use tracing::warn;

/// One file.
#[derive(Debug)]
pub(super) struct Note(PathBuf);

impl Note {
    pub(super) fn new(data_dir: &Path, cluster: &str, topic: &str) -> Self {
        Self(data_dir.join(format!("seaweedfs-{cluster}.{topic}")))
    }

    /// Without a file that can be read nothing is known yet.
    pub(super) fn read<T: DeserializeOwned + Default>(&self) -> T {
        let text = fs::read(&self.0).unwrap_or_default();
        serde_json::from_slice(&text).unwrap_or_default()
    }

    /// A failure is logged.
    pub(super) async fn write(&self, value: &(impl Serialize + Sync)) {
        let (file, text) = (self.0.clone(), serde_json::to_vec(value));
        if let Ok(Err(error)) = tokio::task::spawn_blocking(move || replace(&file, &text?)).await {
            warn!(file = %self.0.display(), %error, "a note on SeaweedFS was not saved");
        }
    }
}

fn replace(file: &Path, text: &[u8]) -> io::Result<()> {
    let draft = file.with_extension("new");
    let mut written = fs::File::create(&draft)?;
    written.write_all(text)?;
    written.sync_all()?;
    fs::rename(draft, file)
}
