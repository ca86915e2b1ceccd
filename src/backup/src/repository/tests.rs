//! Tests of a repository in a folder, and a fixture for other modules.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use quorate_model::UnixMillis;
use quorate_model::mariadb::Gtid;
use rand::rngs::StdRng;
use rand::{Rng as _, SeedableRng as _};
use tempfile::TempDir;
use tokio::io::AsyncWriteExt as _;

use super::codec::CHUNK_BYTES;
use super::{DATA, Kind, Lineage, Manifest, Repository, RepositoryConfig, SegmentRange, generate_key};
use crate::verify::verify;
use crate::{ErrorKind, Progress};

pub(crate) struct Fixture {
    pub(crate) dir: TempDir,
    pub(crate) config: RepositoryConfig,
    pub(crate) lineage: Lineage,
}

impl Fixture {
    pub(crate) async fn new(encrypted: bool) -> Self {
        let dir = quorate_testkit::scratch().unwrap();
        let key = dir.path().join("key");
        fs::write(&key, generate_key()).unwrap();
        let config = RepositoryConfig {
            key_file: encrypted.then_some(key),
            ..RepositoryConfig::folder(&dir.path().join("repository"))
        };
        let lineage = Repository::create(&config)
            .await
            .unwrap()
            .begin_lineage("one", "main")
            .await
            .unwrap();
        Self { dir, config, lineage }
    }

    pub(crate) fn path(&self, path: &str) -> PathBuf {
        self.dir.path().join("repository").join(self.lineage.path(path))
    }

    /// Commits a base backup whose time and sequence number are both `at`.
    pub(crate) async fn base(&self, at: u64, content: &[u8]) -> Manifest {
        let mut manifest = self.lineage.draft(Kind::Mariadb, "main");
        (manifest.time, manifest.gtid) = (UnixMillis(at), Some(range(0, at).last));
        self.lineage
            .put(&mut manifest, "base", content, &Progress::default())
            .await
            .unwrap();
        self.lineage.commit(&manifest).await.unwrap();
        manifest
    }
}

pub(crate) fn range(after: u64, last: u64) -> SegmentRange {
    let gtid = |seq| Gtid {
        domain: 0,
        server: 1,
        seq,
    };
    SegmentRange {
        after: gtid(after),
        last: gtid(last),
        from: UnixMillis(after),
        to: UnixMillis(last),
    }
}

/// Incompressible bytes.
pub(crate) fn noise(length: usize) -> Vec<u8> {
    let mut bytes = vec![0; length];
    StdRng::seed_from_u64(1).fill_bytes(&mut bytes);
    bytes
}

#[tokio::test]
async fn files_of_any_size_round_trip() {
    for encrypted in [false, true] {
        let fixture = Fixture::new(encrypted).await;
        for content in [vec![], noise(1), noise(CHUNK_BYTES + 1), vec![7; 12 * CHUNK_BYTES]] {
            let base = fixture.base(1, &content).await;
            assert!(fixture.lineage.read_bytes(&base.files["base"]).await.unwrap() == content);
        }
    }
}

#[tokio::test]
async fn stock_tools_read_a_segment_without_its_index() {
    let fixture = Fixture::new(true).await;
    let (lineage, content) = (&fixture.lineage, noise(70_000));
    let second = lineage
        .put_segment("../a_b", range(10, 11), b"index", content.as_slice())
        .await
        .unwrap();
    let first = lineage
        .put_segment("../a_b", range(9, 10), b"", &b""[..])
        .await
        .unwrap();
    assert_eq!(lineage.segment_index(&first).await.unwrap(), b"");
    assert_eq!(lineage.segment_index(&second).await.unwrap(), b"index");
    assert!(lineage.read_bytes(&second.file).await.unwrap() == content);
    let output = Command::new("sh")
        .args([
            "-c",
            r#"echo "$2  $1" | sha256sum -c >&2 && age -d -i key "$1" | zstd -d"#,
            "sh",
        ])
        .arg(fixture.path(&second.file.path))
        .arg(&second.file.sha256)
        .current_dir(&fixture.dir)
        .output()
        .unwrap();
    assert!(output.stdout == content, "{}", String::from_utf8_lossy(&output.stderr));
    assert_eq!(lineage.segments("../a_b").await.unwrap(), [first, second]);
    assert_eq!(lineage.archived_clusters().await.unwrap(), ["../a_b"]);
}

#[tokio::test]
async fn damage_to_any_file_is_found_with_and_without_the_key() {
    let fixture = Fixture::new(true).await;
    let (lineage, progress) = (&fixture.lineage, Progress::default());
    fixture.base(1, b"older").await;
    let base = fixture.base(2, &noise(500)).await;
    let segment = lineage
        .put_segment("main", range(2, 3), b"index", &b"log"[..])
        .await
        .unwrap();
    let keyless = RepositoryConfig {
        key_file: None,
        ..fixture.config.clone()
    };
    let keyless = Repository::open(&keyless)
        .await
        .unwrap()
        .select_lineage(None, None)
        .await
        .unwrap();
    assert_eq!(
        verify(lineage, &progress).await.unwrap().into_result().unwrap().files,
        3
    );
    assert_eq!(
        keyless.read_bytes(&segment.file).await.unwrap_err().kind(),
        ErrorKind::Key
    );

    let manifest = lineage.catalog().await.unwrap().pop().unwrap().path;
    for path in [&base.files["base"].path, &segment.file.path, &manifest] {
        let original = fs::read(fixture.path(path)).unwrap();
        let mut flipped = original.clone();
        flipped[original.len() / 2] ^= 1;
        for damaged in [&flipped[..], &original[..original.len() - 1], &[]] {
            fs::write(fixture.path(path), damaged).unwrap();
            for reader in [lineage, &keyless] {
                let problems = verify(reader, &progress).await.unwrap().problems;
                assert!(problems.len() == 1 && problems[0].contains(path), "{problems:?}");
            }
        }
        fs::write(fixture.path(path), original).unwrap();
    }
    fs::remove_file(fixture.path(&base.files["base"].path)).unwrap();
    assert_eq!(verify(lineage, &progress).await.unwrap().problem_count, 1);
    fs::write(fixture.path(&manifest), "{}").unwrap();
    assert_eq!(
        lineage.latest(Kind::Mariadb, "main", None).await.unwrap_err().kind(),
        ErrorKind::Damaged
    );
}

#[tokio::test]
async fn a_wrong_missing_or_unexpected_key_is_refused() {
    let (encrypted, plain) = (Fixture::new(true).await, Fixture::new(false).await);
    let other = Some(plain.dir.path().join("key"));
    for (fixture, key_file) in [(&encrypted, other.clone()), (&encrypted, None), (&plain, other)] {
        let config = RepositoryConfig {
            key_file,
            ..fixture.config.clone()
        };
        assert_eq!(Repository::create(&config).await.unwrap_err().kind(), ErrorKind::Key);
    }
}

#[tokio::test]
async fn a_cancelled_write_leaves_no_file() {
    let fixture = Fixture::new(false).await;
    let (mut writer, reader) = tokio::io::duplex(16);
    let (mut draft, progress) = (fixture.lineage.draft(Kind::Redis, "cache"), Progress::default());
    let cancel = async {
        writer.write_all(&[0; 64]).await.unwrap();
        progress.token().cancel();
    };
    let (result, ()) = tokio::join!(fixture.lineage.put(&mut draft, "rdb", reader, &progress), cancel);
    assert_eq!(result.unwrap_err().kind(), ErrorKind::Cancelled);
    assert!(fixture.lineage.files(DATA, Some).await.unwrap().is_empty());
}

#[tokio::test]
async fn an_unmounted_repository_is_neither_empty_nor_recreated() {
    let fixture = Fixture::new(false).await;
    fs::remove_dir_all(&fixture.config.location).unwrap();
    assert!(fixture.lineage.segments("main").await.is_err());
    assert!(
        fixture
            .lineage
            .put_segment("main", range(1, 2), b"", &b"log"[..])
            .await
            .is_err()
    );
    assert!(!fs::exists(&fixture.config.location).unwrap());
}

#[tokio::test]
async fn a_second_restore_takes_the_lineage_that_was_current_at_the_target() {
    let mut fixture = Fixture::new(false).await;
    let repository = fixture.lineage.repository().clone();
    fixture.base(10, b"").await;
    fixture.lineage = repository.begin_lineage("a-restored", "main").await.unwrap();
    fixture.base(20, b"").await;
    repository.begin_lineage("half-restored", "main").await.unwrap();
    for (at, expected) in [(None, Some("a-restored")), (Some(19), Some("one")), (Some(9), None)] {
        let selected = repository.select_lineage(None, at.map(UnixMillis)).await.ok();
        assert_eq!(selected.as_ref().map(Lineage::id), expected);
    }
    fixture.lineage = repository.begin_lineage("foreign", "other").await.unwrap();
    fixture.base(30, b"").await;
    assert_eq!(
        repository.select_lineage(None, None).await.unwrap_err().kind(),
        ErrorKind::Invalid
    );
    fs::remove_file(fixture.path("lineage.json")).unwrap();
    assert_eq!(
        repository.select_lineage(None, None).await.unwrap_err().kind(),
        ErrorKind::Damaged
    );
}

#[test]
fn a_mistyped_url_is_not_taken_for_a_folder() {
    let validate = |location: &str| {
        RepositoryConfig {
            location: location.to_owned(),
            ..RepositoryConfig::default()
        }
        .validate()
    };
    for good in ["backups", "/mnt/my backups", "s3://bucket", "s3://bucket/a/b/"] {
        validate(good).unwrap();
    }
    for bad in [
        "",
        "s3:/bucket",
        "s3://",
        "S3://bucket",
        "https://host/bucket",
        "s3://b/../c",
        "s3://a:hidden@b",
    ] {
        assert!(!validate(bad).unwrap_err().to_string().contains("hidden"));
    }
}
