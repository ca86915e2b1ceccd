//! Object backups and S3 repositories against a real single-process SeaweedFS.

mod completeness;

use std::fs::{self, File};
use std::process::{Child, Command};
use std::time::Duration;

use quorate_model::UnixMillis;
use quorate_model::seaweedfs::PolicyFile;
use tempfile::TempDir;

use super::{Details, Gateway, Restore, Restored, backup, content, drill, listing, restore, settings};
use crate::prune::{Retention, prune};
use crate::repository::tests::{Fixture, noise, range};
use crate::repository::{Lineage, Manifest, Repository, RepositoryConfig};
use crate::verify::verify;
use crate::{ErrorKind, Progress, Result, now};

const IDENTITIES: &str = r#"{"identities": [
    {"name": "admin", "credentials": [{"accessKey": "admin", "secretKey": "secret"}], "actions": ["Admin"]},
    {"name": "app", "credentials": [{"accessKey": "app", "secretKey": "secret"}], "actions": ["Read:app", "List:app"]}]}"#;
const SETTINGS: [(&str, &str); 3] = [
    (
        "versioning",
        "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>",
    ),
    (
        "tagging",
        "<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>",
    ),
    (
        "policy",
        r#"{"Version": "2012-10-17", "Statement": [
        {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::app/*"}]}"#,
    ),
];
const HEADERS: [(&str, &str); 4] = [
    ("cache-control", "no-cache, private"),
    ("content-type", "application/x-model"),
    ("x-amz-meta-owner", "a, b"),
    ("x-amz-tagging", "stage=a%20b%2Bc"),
];

struct Server {
    process: Child,
    dir: TempDir,
    endpoint: String,
    filer: String,
    gateway: Gateway,
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

impl Server {
    /// Starts with an empty bucket `app`.
    async fn start() -> Self {
        let (dir, port) = (
            quorate_testkit::scratch().unwrap(),
            quorate_testkit::free_port_block(8).unwrap(),
        );
        fs::write(dir.path().join("s3.json"), IDENTITIES).unwrap();
        let mut command = Command::new("weed");
        command.args([
            "server",
            "-dir=.",
            "-ip=127.0.0.1",
            "-ip.bind=127.0.0.1",
            "-volume.max=100",
        ]);
        command.args([
            "-master.peers=none",
            "-master.telemetry=false",
            "-master.volumeSizeLimitMB=64",
        ]);
        command.args([
            "-filer",
            "-filer.localSocket=filer.sock",
            "-s3",
            "-s3.localSocket=s3.sock",
        ]);
        command.args(["-s3.config=s3.json", "-s3.port.iceberg=0"]);
        for (role, port) in ["s3", "master", "volume", "filer"].into_iter().zip(port..) {
            command.args([
                format!("-{role}.port={port}"),
                format!("-{role}.port.grpc={}", port + 4),
            ]);
        }
        command
            .current_dir(&dir)
            .stderr(File::create(dir.path().join("log")).unwrap());
        let endpoint = format!("http://127.0.0.1:{port}");
        let filer = format!("127.0.0.1:{}", port + 3);
        let _installed_before = rustls::crypto::aws_lc_rs::default_provider().install_default();
        let gateway = Gateway::with_keys(&endpoint, "admin", "secret").unwrap();
        let server = Self {
            gateway: gateway.with_filers(std::slice::from_ref(&filer), None).unwrap(),
            filer,
            process: command.spawn().expect("weed is missing: run scripts/setup.sh --dev"),
            dir,
            endpoint,
        };
        for _ in 0..600 {
            if std::net::TcpStream::connect(("127.0.0.1", port)).is_ok() {
                server.gateway.client().create_bucket("app").await.unwrap();
                return server;
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        panic!(
            "weed did not start: {}",
            fs::read_to_string(server.dir.path().join("log")).unwrap()
        );
    }

    async fn put(&self, key: &str, content: &[u8]) {
        let headers = HEADERS.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let mut upload = self.gateway.client().upload("app", key, headers.into());
        upload.write(content).await.unwrap();
        upload.finish().await.unwrap();
    }

    /// The keys, content hashes, metadata and tags of a bucket.
    async fn describe(&self, bucket: &str) -> Vec<String> {
        let (client, mut lines) = (self.gateway.client(), Vec::new());
        for object in client.list(bucket, None, None).await.unwrap().objects {
            let download = client.get(bucket, &object.key).await.unwrap().unwrap();
            let (headers, tags) = (
                download.head.headers.clone(),
                client.tags(bucket, &object.key).await.unwrap(),
            );
            let md5 = content::receive(download, tokio::io::sink()).await.unwrap();
            lines.push(format!("{} {md5} {headers:?} {tags:?}", object.key));
        }
        lines
    }

    /// Takes a snapshot and checks how many objects it had to copy.
    async fn backup(&self, lineage: &Lineage, copied: u64) -> Manifest {
        let manifest = backup(
            lineage,
            "s3",
            &self.gateway,
            &PolicyFile::default(),
            self.dir.path(),
            &Progress::default(),
        )
        .await
        .unwrap();
        assert_eq!(manifest.details::<Details>().unwrap().copied_objects, copied);
        manifest
    }

    async fn restore(&self, lineage: &Lineage, manifest: &Manifest, target: &str, overwrite: bool) -> Result<Restored> {
        let request = Restore {
            bucket: Some("app".to_owned()),
            rename: Some(target.to_owned()),
            overwrite,
            dry_run: false,
        };
        restore(lineage, manifest, &self.gateway, &request, &Progress::default()).await
    }
}

/// Keeps only the last snapshot, as if two days had passed, verifies it, and returns the number of files left.
async fn prune_and_verify(lineage: &Lineage) -> u64 {
    let (retention, progress) = (
        Retention {
            keep: Duration::ZERO,
            minimum: 1,
        },
        Progress::default(),
    );
    prune(
        lineage,
        retention,
        &[],
        UnixMillis(now().0 + 48 * 3_600_000),
        false,
        &progress,
    )
    .await
    .unwrap();
    verify(lineage, &progress).await.unwrap().into_result().unwrap().files
}

#[tokio::test]
async fn buckets_are_copied_incrementally_and_restored_with_metadata_and_settings() {
    let (server, fixture) = (Server::start().await, Fixture::new(true).await);
    let (client, lineage) = (server.gateway.client(), &fixture.lineage);
    for (name, document) in SETTINGS {
        client.put_setting("app", name, document).await.unwrap();
    }
    for (key, length) in [
        ("a/", 0),
        ("a/b", 10),
        ("a.txt", 20),
        ("empty", 0),
        ("a b+%ü&<\u{1}", 5),
        ("large", (8 << 20) + 1),
    ] {
        server.put(key, &vec![7; length]).await;
    }
    let original = server.describe("app").await;
    assert!(
        original[1].contains("\"a, b\"") && original[1].contains("a b+c"),
        "{original:?}"
    );
    let first = server.backup(lineage, 6).await;
    for objects in [6, 0] {
        let restored = server.restore(lineage, &first, "copy", false).await.unwrap();
        assert_eq!((restored.objects, restored.settings_kept), (objects, 0));
    }
    assert_eq!(server.describe("copy").await, original);
    let saved = settings::read(client, "copy").await.unwrap();
    assert!(saved.len() == 3 && saved["policy"].contains(":::copy/*"), "{saved:?}");

    server.put("a.txt", &[8; 20]).await;
    client.delete("app", "a/b").await.unwrap();
    client.delete("app", "large").await.unwrap();
    client.delete("copy", "large").await.unwrap();
    server.backup(lineage, 1 + 5).await;
    assert_eq!(
        server.restore(lineage, &first, "app", false).await.unwrap_err().kind(),
        ErrorKind::Exists
    );
    assert!(client.head("app", "a/b").await.unwrap().is_none());

    // A missing file stops a restore before it writes, and the next backup replaces it.
    let objects = listing::page(lineage, &first, "objects-000000.json").await.unwrap();
    let empty = objects.iter().find(|object| object.key == "empty").unwrap();
    fs::remove_file(fixture.path(&content::load(lineage, &empty.content).await.unwrap().file.path)).unwrap();
    assert_eq!(verify(lineage, &Progress::default()).await.unwrap().problem_count, 3);
    assert_eq!(
        server
            .restore(lineage, &first, "other", false)
            .await
            .unwrap_err()
            .kind(),
        ErrorKind::Missing
    );
    assert_eq!(client.buckets().await.unwrap(), ["app", "copy"]);
    assert!(drill(lineage, &first, &Progress::default()).await.is_err());
    server.backup(lineage, 1).await;
    assert_eq!(drill(lineage, &first, &Progress::default()).await.unwrap().objects, 6);

    let restored = server.restore(lineage, &first, "app", true).await.unwrap();
    assert_eq!((restored.objects, restored.overwritten), (3, 1));
    assert_eq!(server.describe("app").await, original);
    // Nine objects, two pages and the list of buckets.
    assert_eq!(prune_and_verify(lineage).await, 12);

    let restricted = Gateway::with_keys(&server.endpoint, "app", "secret").unwrap();
    assert_eq!(restricted.buckets().await.unwrap_err().kind(), ErrorKind::Invalid);
}

#[tokio::test]
async fn an_s3_repository_works_and_the_tiers_own_is_refused() {
    let (server, tier) = tokio::join!(Server::start(), Server::start());
    let mut fixture = Fixture::new(false).await;
    let credentials = fixture.dir.path().join("credentials");
    fs::write(&credentials, "AWS_ACCESS_KEY_ID=admin\nAWS_SECRET_ACCESS_KEY=secret\n").unwrap();
    let mut config = RepositoryConfig {
        location: "s3://misspelt".to_owned(),
        endpoint: Some(server.endpoint.clone()),
        credentials_file: Some(credentials),
        ..RepositoryConfig::default()
    };
    let error = Repository::create(&config).await.unwrap_err().to_string();
    assert!(error.contains("NoSuchBucket"), "{error}");
    config.location = "s3://app/my backups".to_owned();
    let repository = Repository::create(&config).await.unwrap();
    assert_eq!(
        repository.refuse_own_tier(&server.gateway).await.unwrap_err().kind(),
        ErrorKind::Invalid
    );
    repository.refuse_own_tier(&tier.gateway).await.unwrap();

    fixture.lineage = repository.begin_lineage("one", "main").await.unwrap();
    fixture.base(1, b"expired").await;
    let content = noise(9 << 20);
    let base = fixture.base(5, &content).await;
    let lineage = repository.select_lineage(None, None).await.unwrap();
    for range in [range(1, 4), range(4, 9)] {
        lineage.put_segment("main", range, b"index", &b"log"[..]).await.unwrap();
    }
    tier.put("key", b"value").await;
    tier.backup(&lineage, 1).await;
    tier.backup(&lineage, 0).await;
    // A base, a segment, an object, a page and the list of buckets.
    assert_eq!(prune_and_verify(&lineage).await, 5);
    assert!(lineage.read_bytes(&base.files["base"]).await.unwrap() == content);
}

#[tokio::test]
async fn an_unreadable_object_is_reported_and_its_last_copy_is_kept() {
    let (server, fixture) = (Server::start().await, Fixture::new(false).await);
    let (lineage, content) = (&fixture.lineage, noise(100_000));
    server.put("bad", b"old").await;
    let complete = server.backup(lineage, 1).await;
    server.put("bad", &content).await;
    server.put("good", b"new").await;
    for path in fs::read_dir(&server.dir).unwrap().map(|entry| entry.unwrap().path()) {
        let volume = fs::read(&path).unwrap_or_default();
        if let Some(at) = volume.windows(32).position(|window| *window == content[5000..5032]) {
            let file = File::options().write(true).open(path).unwrap();
            std::os::unix::fs::FileExt::write_all_at(&file, &[0; 32], at as u64).unwrap();
        }
    }
    let partial = server.backup(lineage, 1).await;
    prune_and_verify(lineage).await;
    let restored = server.restore(lineage, &partial, "copy", false).await.unwrap();
    assert_eq!(
        (restored.objects, restored.omitted.as_deref()),
        (1, Some("\"bad\" in bucket copy"))
    );
    assert_eq!(
        server.restore(lineage, &complete, "copy", false).await.unwrap().bytes,
        3
    );
}
