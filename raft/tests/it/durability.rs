//! Acknowledged data survives every crash, and a damaged log is refused.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::time::Duration;

use openraft::storage::{RaftLogReader, RaftLogStorage, RaftLogStorageExt};
use openraft::type_config::alias::{EntryOf, LogIdOf, VoteOf};
use openraft::{EntryPayload, LogId, Vote};
use quorate_raft::{LogStore, Proposal, TypeConfig};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use crate::disk::Disk;

type Entry = EntryOf<TypeConfig>;
type Id = LogIdOf<TypeConfig>;

/// What a log holds.
#[derive(Debug, Clone, Default, PartialEq)]
struct Content {
    vote: Option<VoteOf<TypeConfig>>,
    entries: BTreeMap<u64, Entry>,
    purged: Option<Id>,
}

#[derive(Debug, Clone)]
enum Step {
    Vote(VoteOf<TypeConfig>),
    Append(Vec<Entry>),
    Truncate(Option<Id>),
    Purge(Id),
}

impl Content {
    fn last(&self) -> Option<Id> {
        let last = self.entries.last_key_value();
        last.map(|(_, entry)| entry.log_id).or(self.purged)
    }

    fn apply(&mut self, step: &Step) {
        match step {
            Step::Vote(vote) => self.vote = Some(*vote),
            Step::Append(entries) => {
                let keyed = entries.iter().map(|e| (e.log_id.index, e.clone()));
                self.entries.extend(keyed);
            }
            Step::Truncate(after) => {
                let from = after.map_or(0, |id| id.index + 1);
                drop(self.entries.split_off(&from));
            }
            Step::Purge(upto) => {
                self.entries = self.entries.split_off(&(upto.index + 1));
                self.purged = Some(*upto);
            }
        }
    }

    fn step(&self, rng: &mut StdRng, term: &mut u64) -> Step {
        let ids: Vec<Id> = self.entries.values().map(|e| e.log_id).collect();
        match rng.random_range(0..10) {
            0 | 1 => {
                *term += 1;
                Step::Vote(Vote::new(*term, rng.random_range(1..4)))
            }
            2 if ids.len() > 1 => Step::Truncate(Some(ids[rng.random_range(0..ids.len())])),
            3 if ids.len() > 4 => Step::Purge(ids[rng.random_range(0..ids.len() / 2)]),
            _ => {
                let next = self.last().map_or(0, |id| id.index + 1);
                let count = rng.random_range(1..5);
                Step::Append((next..next + count).map(|at| entry(*term, at, rng)).collect())
            }
        }
    }
}

fn entry(term: u64, index: u64, rng: &mut StdRng) -> Entry {
    let size = rng.random_range(1..3000);
    Entry {
        log_id: LogId::new_term_index(term, index),
        payload: EntryPayload::Normal(Proposal {
            v: 1,
            command: serde_json::Value::String("x".repeat(size)),
        }),
    }
}

async fn perform(log: &mut LogStore, step: &Step) -> io::Result<()> {
    match step {
        Step::Vote(vote) => log.save_vote(vote).await,
        Step::Append(entries) => log.blocking_append(entries.clone()).await.map_err(io::Error::other),
        Step::Truncate(after) => log.truncate_after(*after).await,
        Step::Purge(upto) => log.purge(*upto).await,
    }
}

async fn content(log: &mut LogStore) -> Content {
    let purged = log.get_log_state().await.unwrap().last_purged_log_id;
    let mut reader = log.get_log_reader().await;
    let entries = reader.try_get_log_entries(..).await.unwrap();
    Content {
        vote: reader.read_vote().await.unwrap(),
        entries: entries.into_iter().map(|e| (e.log_id.index, e)).collect(),
        purged,
    }
}

async fn close(log: LogStore) {
    let closed = log.closed();
    drop(log);
    let wait = tokio::time::timeout(Duration::from_secs(10), closed.cancelled());
    wait.await.expect("the writer thread ends");
}

fn open(disk: Disk) -> LogStore {
    LogStore::open_backend(disk, Path::new("disk"), 1).unwrap()
}

/// Runs steps until the disk dies; returns what was acknowledged, and that with the unanswered step added.
async fn run_until_death(disk: &Disk, rng: &mut StdRng) -> (Content, Content) {
    let mut log = open(disk.clone());
    let mut acked = content(&mut log).await;
    let mut term = acked.vote.map_or(0, |vote| vote.leader_id.term);
    disk.fail_after(rng.random_range(1..120));
    loop {
        let step = acked.step(rng, &mut term);
        let mut attempted = acked.clone();
        attempted.apply(&step);
        match perform(&mut log, &step).await {
            Ok(()) => acked = attempted,
            Err(_) => {
                close(log).await;
                return (acked, attempted);
            }
        }
    }
}

/// Scenario: A supervisor loses power; what was not flushed is gone.
#[tokio::test]
async fn acknowledged_votes_and_entries_survive_crashes() {
    for seed in 0..24 {
        let mut rng = StdRng::seed_from_u64(seed);
        let mut disk = Disk::default();
        close(open(disk.clone())).await;
        for round in 0..4 {
            let (acked, attempted) = run_until_death(&disk, &mut rng).await;
            let mut images = vec![disk.dropped()];
            images.extend((0..3).map(|n| disk.torn(seed * 100 + n)));
            for image in images {
                disk = Disk::of(image);
                let mut log = open(disk.clone());
                let found = content(&mut log).await;
                close(log).await;
                assert!(
                    found == acked || found == attempted,
                    "seed {seed}, round {round}: found {found:?}, acknowledged {acked:?}"
                );
            }
        }
    }
}

/// The test above can fail: on a disk that ignores syncs, it detects the loss of acknowledged data.
#[tokio::test]
async fn a_missing_sync_would_be_noticed() {
    let mut rng = StdRng::seed_from_u64(3);
    let disk = Disk::default();
    close(open(disk.clone())).await;
    disk.ignore_syncs();
    let (acked, attempted) = run_until_death(&disk, &mut rng).await;
    let mut log = open(Disk::of(disk.dropped()));
    let found = content(&mut log).await;
    close(log).await;
    assert!(found != acked && found != attempted);
}

/// A file with votes and entries, after a crash (`false`) or a clean stop (`true`), and what it holds.
async fn sample(clean: bool) -> (Vec<u8>, Content) {
    let mut rng = StdRng::seed_from_u64(7);
    let disk = Disk::default();
    let mut log = open(disk.clone());
    let mut held = Content::default();
    let mut term = 1;
    for _ in 0..40 {
        let step = held.step(&mut rng, &mut term);
        perform(&mut log, &step).await.unwrap();
        held.apply(&step);
    }
    let crashed = disk.dropped();
    close(log).await;
    let image = if clean { disk.dropped() } else { crashed };
    (image, held)
}

/// Scenario: A supervisor's disk returns damaged data.
#[tokio::test]
async fn a_flipped_bit_is_refused_or_harmless() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("log");
    for clean in [true, false] {
        let (image, held) = sample(clean).await;
        let mut rng = StdRng::seed_from_u64(1);
        let (mut refused, mut harmless) = (0, 0);
        for _ in 0..100 {
            // Half of the flips hit bytes that certainly hold data.
            let at = if rng.random_bool(0.5) {
                let used: Vec<usize> = (0..image.len()).filter(|&at| image[at] != 0).collect();
                used[rng.random_range(0..used.len())]
            } else {
                rng.random_range(0..image.len())
            };
            let mut flipped = image.clone();
            flipped[at] ^= 1 << rng.random_range(0..8);
            std::fs::write(&path, &flipped).unwrap();
            match LogStore::open(&path, 1) {
                Ok(mut log) => {
                    let found = content(&mut log).await;
                    close(log).await;
                    assert_eq!(found, held, "byte {at} flipped, clean {clean}");
                    harmless += 1;
                }
                Err(error) => {
                    assert!(error.to_string().contains("Raft log"), "{error}");
                    refused += 1;
                }
            }
        }
        println!("clean {clean}: {refused} refused, {harmless} harmless");
        assert!(refused > 0 && harmless > 0);
    }
}

#[tokio::test]
async fn a_damaged_record_is_refused_with_its_position() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("log");
    for clean in [true, false] {
        let (mut image, held) = sample(clean).await;
        let index = *held.entries.keys().nth(2).unwrap();
        let needle = format!(r#""at":"entry {index}""#);
        let mut occurrences = 0;
        for at in 0..image.len() - needle.len() {
            if image[at..].starts_with(needle.as_bytes()) {
                image[at + 200] ^= 1;
                occurrences += 1;
            }
        }
        assert!(occurrences > 0);
        std::fs::write(&path, &image).unwrap();
        let error = LogStore::open(&path, 1).unwrap_err().to_string();
        assert!(error.contains("damaged at"), "{error}");
        assert!(error.contains(&format!("entry {index}")), "{error}");
        assert!(error.contains("rejoins under a new id"), "{error}");
    }
}

#[tokio::test]
async fn a_log_of_another_id_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("log");
    close(LogStore::open(&path, 1).unwrap()).await;
    let error = LogStore::open(&path, 2).unwrap_err().to_string();
    assert!(error.contains("belongs to id 1"), "{error}");
}
