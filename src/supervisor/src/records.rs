//! Holds the availability timeline and the last notification, and keeps them in the data directory.
//!
//! Each day is one JSON file in `records/`. Earlier releases ignore that directory.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use std::{fs, io};

use quorate_api::clock::Clock;
use quorate_api::records::{Announced, Records};
use quorate_fs::{Options, replace};
use quorate_model::SupervisorId;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio_util::sync::CancellationToken;
use tracing::warn;

use crate::availability::Timeline;

const DIRECTORY: &str = "records";
const ANNOUNCED: &str = "announced";
/// After a power cut, up to this much time before it counts as down.
const SAVE_EVERY: Duration = Duration::from_secs(2);

/// The records of this supervisor, merged with those of the others.
#[derive(Debug, Default)]
pub(crate) struct RecordStore(Mutex<Stored>);

#[derive(Debug, Default)]
pub(crate) struct Stored {
    pub(crate) timeline: Timeline,
    pub(crate) announced: Announced,
}

impl RecordStore {
    /// Reads the files. One that is damaged is skipped, because the other supervisors send its content again.
    pub(crate) fn load(data_dir: &Path) -> Self {
        let mut stored = Stored::default();
        let files = fs::read_dir(data_dir.join(DIRECTORY)).into_iter().flatten().flatten();
        for path in files
            .map(|it| it.path())
            .filter(|it| it.extension().is_some_and(|it| it == "json"))
        {
            let name = path.file_stem().and_then(|it| it.to_str()).unwrap_or_default();
            let loaded = match name.parse() {
                Ok(number) => read(&path).map(|day| stored.timeline.merge(number, day)),
                Err(_) if name == ANNOUNCED => read(&path).map(|announced| stored.announced = announced),
                Err(_) => Ok(()),
            };
            if let Err(error) = loaded {
                warn!(file = %path.display(), %error, "cannot read a record of availability; skipping it");
            }
        }
        stored.timeline.take_changes();
        Self(Mutex::new(stored))
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, Stored> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn receive(&self, records: Records) {
        let mut stored = self.lock();
        for (number, day) in records.days {
            stored.timeline.merge(number, day);
        }
        if records.announced > stored.announced {
            stored.announced = records.announced;
        }
    }

    /// The next part for a peer. `cursor` belongs to the link, and starts at `u64::MAX`.
    pub(crate) fn next_part(&self, voter: SupervisorId, cursor: &mut u64) -> Records {
        let stored = self.lock();
        Records {
            voter,
            days: stored.timeline.next_days(Clock.unix().0, cursor),
            announced: stored.announced.clone(),
        }
    }

    /// Writes what has changed. The lock is not held meanwhile, so a hung disk delays nothing else.
    fn save(&self, directory: &Path, saved: &mut Announced) -> io::Result<()> {
        fs::create_dir_all(directory)?;
        let file = |name: &str| directory.join(format!("{name}.json"));
        let (days, mut result) = (self.lock().timeline.take_changes(), Ok(()));
        for (number, day) in days {
            let path = file(&number.to_string());
            let Some(day) = day else {
                let _may_never_have_been_saved = fs::remove_file(path);
                continue;
            };
            if let Err(error) = write(&path, &day) {
                self.lock().timeline.mark_changed(number);
                result = Err(error);
            }
        }
        let announced = self.lock().announced.clone();
        if announced != *saved {
            write(&file(ANNOUNCED), &announced)?;
            *saved = announced;
        }
        result
    }
}

/// Saves the records until `stop`, and once more then.
pub(crate) async fn save_periodically(store: Arc<RecordStore>, data_dir: PathBuf, stop: CancellationToken) {
    let (mut saved, mut has_failed) = (Announced::default(), false);
    while !stop.is_cancelled() {
        stop.run_until_cancelled(tokio::time::sleep(SAVE_EVERY)).await;
        let (store, directory) = (store.clone(), data_dir.join(DIRECTORY));
        let saving = tokio::task::spawn_blocking(move || (store.save(&directory, &mut saved), saved));
        let Ok((result, announced)) = saving.await else { return };
        if let (Err(error), false) = (&result, has_failed) {
            warn!(%error, "cannot save the records of availability; retrying");
        }
        (saved, has_failed) = (announced, result.is_err());
    }
}

fn read<T: DeserializeOwned>(path: &Path) -> io::Result<T> {
    Ok(serde_json::from_slice(&fs::read(path)?)?)
}

fn write(path: &Path, value: &impl Serialize) -> io::Result<()> {
    replace(path, &serde_json::to_vec(value)?, Options::DEFAULT)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn records_survive_a_restart_and_a_damaged_file() {
        let (dir, store) = (tempfile::tempdir().unwrap(), RecordStore::default());
        let records: Records = serde_json::from_value(json!({
            "voter": "s1", "days": [[0, {"sql": [{"from": 5, "to": 9, "verdict": "up"}]}]],
            "announced": {"sequence": 3, "state": "degraded", "down": ["db1"], "daily_at": 7},
        }))
        .unwrap();
        store.receive(records.clone());
        let directory = dir.path().join(DIRECTORY);
        store.save(&directory, &mut Announced::default()).unwrap();
        fs::write(directory.join("1.json"), "{\"sql").unwrap();
        let loaded = RecordStore::load(dir.path());
        assert_eq!(loaded.next_part("s1".into(), &mut { u64::MAX }), records);
    }
}
