//! Snapshots of buckets that a gateway lists wrongly.

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, TcpListener};

use futures_util::{StreamExt as _, stream};

use super::*;
use crate::repository::Kind;

const LIFECYCLE: &str = "<LifecycleConfiguration><Rule><ID>old</ID><Status>Enabled</Status><Filter><Prefix></Prefix></Filter>\
    <Expiration><Days>1</Days></Expiration></Rule></LifecycleConfiguration>";

impl Server {
    async fn enable_versioning(&self) {
        let (name, document) = SETTINGS[0];
        self.gateway.client().put_setting("app", name, document).await.unwrap();
    }

    /// In a versioned bucket, a gateway takes 13 s to return the tags of an object from before the versioning.
    async fn put_untagged(&self, key: &str, content: &[u8]) {
        let mut upload = self.gateway.client().upload("app", key, [].into());
        upload.write(content).await.unwrap();
        upload.finish().await.unwrap();
    }

    async fn delete(&self, key: &str) {
        self.gateway.client().delete("app", key).await.unwrap();
    }

    async fn try_backup(&self, lineage: &Lineage, gateway: &Gateway) -> Result<Manifest> {
        let (policies, progress) = (PolicyFile::default(), Progress::default());
        backup(lineage, "s3", gateway, &policies, self.dir.path(), &progress).await
    }

    fn gateway_with(&self, filers: &[&str]) -> Gateway {
        let filers = Vec::from_iter(filers.iter().map(ToString::to_string));
        self.gateway.clone().with_filers(&filers, None).unwrap()
    }

    /// Takes a snapshot, and checks that it has exactly these keys of `app`, each once, and reports no omission.
    async fn assert_saves(&self, lineage: &Lineage, expected: &[&str]) -> Manifest {
        let manifest = self.try_backup(lineage, &self.gateway).await.unwrap();
        let (keys, unreadable) = keys_of(lineage, &manifest).await;
        assert_eq!(keys, Vec::from_iter(BTreeSet::from_iter(expected.iter().copied())));
        assert_eq!(unreadable, [""; 0]);
        manifest
    }
}

/// The saved keys of `app` in byte order, and the omitted ones.
async fn keys_of(lineage: &Lineage, manifest: &Manifest) -> (Vec<String>, Vec<String>) {
    let bucket = listing::buckets(lineage, manifest)
        .await
        .unwrap()
        .remove("app")
        .unwrap();
    let mut keys = Vec::new();
    for page in &bucket.pages {
        let objects = listing::page(lineage, manifest, page).await.unwrap();
        keys.extend(objects.into_iter().map(|object| object.key));
    }
    keys.sort();
    (keys, bucket.unreadable)
}

#[tokio::test]
async fn keys_behind_a_page_of_delete_markers_are_saved() {
    let (server, fixture) = (Server::start().await, Fixture::new(false).await);
    server.enable_versioning().await;
    let deletions = stream::iter(0..1005).map(async |number| {
        server.put_untagged(&format!("a{number:04}"), b"").await;
        server.delete(&format!("a{number:04}")).await;
    });
    deletions.buffer_unordered(8).count().await;
    let live = ["b", "c/d", "c/e/f"];
    for key in live {
        server.put_untagged(key, key.as_bytes()).await;
    }
    server.assert_saves(&fixture.lineage, &live).await;
}

#[tokio::test]
async fn keys_under_reserved_names_are_saved_and_deleted_ones_are_not() {
    let (server, fixture) = (Server::start().await, Fixture::new(false).await);
    let (client, lineage) = (server.gateway.client(), &fixture.lineage);
    let mut live = vec![
        "x.versions/a",
        "x.versions/v_1",
        "x.versions/deep/b c+%?#ü",
        "x.versions/folder/",
        "deep/y.versions/z.versions/a",
        "deep/.uploads/a",
        ".uploads/mine/a",
        "file.versions",
        "replaced",
    ];
    for key in live.iter().chain(&["deleted", "x.versions/deleted"]) {
        server
            .put_untagged(key, if key.ends_with('/') { b"" } else { b"first" })
            .await;
    }
    let mut unfinished = client.upload("app", "unfinished", [].into());
    unfinished.write(&vec![1; 17 << 20]).await.unwrap();
    let staged = server.gateway.filers().unwrap().list("/buckets/app/.uploads", "");
    assert_eq!(staged.await.unwrap().len(), 2);
    server.delete("x.versions/deleted").await;
    server.assert_saves(lineage, &[&live[..], &["deleted"]].concat()).await;

    // `deleted` and `replaced` now have two entries each, and `x.versions` also holds the versions of `x`.
    server.enable_versioning().await;
    server.delete("deleted").await;
    for key in ["replaced", "replaced", "x", "x.versions/new"] {
        server.put_untagged(key, b"second").await;
    }
    live.extend(["x", "x.versions/new"]);
    let manifest = server.assert_saves(lineage, &live).await;
    server.restore(lineage, &manifest, "copy", false).await.unwrap();
    for key in live {
        let [original, copy] = [client.head("app", key).await, client.head("copy", key).await];
        let [original, copy] = [original, copy].map(|head| head.unwrap().expect(key).etag);
        assert_eq!(original, copy, "{key}");
    }
}

#[tokio::test]
async fn an_entry_that_the_gateway_does_not_find_is_named() {
    let (server, fixture) = (Server::start().await, Fixture::new(false).await);
    server.put_untagged("good", b"content").await;
    // A gateway takes the backslash for a slash.
    let write = reqwest::Client::builder()
        .no_proxy()
        .tls_certs_only([])
        .build()
        .unwrap();
    let write = write.put(format!("http://{}/buckets/app/x.versions/a%5Cb", server.filer));
    write.body("content").send().await.unwrap().error_for_status().unwrap();
    let manifest = server.try_backup(&fixture.lineage, &server.gateway).await.unwrap();
    let (keys, unreadable) = keys_of(&fixture.lineage, &manifest).await;
    assert_eq!([keys, unreadable], [["good"], ["x.versions/a\\b"]]);
}

#[tokio::test]
async fn keys_that_change_during_a_backup_are_no_omission() {
    let (server, fixture) = (Server::start().await, Fixture::new(false).await);
    server.put_untagged("x.versions/stable", b"content").await;
    let change = async |key: &str| {
        loop {
            server.put_untagged(key, b"").await;
            server.delete(key).await;
        }
    };
    let backups = async {
        for round in 0..10 {
            if round == 5 {
                server.enable_versioning().await;
            }
            let manifest = server.try_backup(&fixture.lineage, &server.gateway).await.unwrap();
            let (keys, unreadable) = keys_of(&fixture.lineage, &manifest).await;
            assert!(keys.contains(&"x.versions/stable".to_owned()), "{keys:?}");
            assert!(keys.is_sorted_by(|a, b| a < b), "{keys:?}");
            assert_eq!(unreadable, [""; 0]);
        }
    };
    let changes = futures_util::future::join_all(["a", "b/c", "x.versions/d"].map(change));
    tokio::select! {
        () = Box::pin(backups) => {}
        _ = changes => {}
    }
}

#[tokio::test]
async fn a_backup_needs_one_filer_of_its_own_cluster() {
    let (server, other) = tokio::join!(Server::start(), Server::start());
    let (fixture, silent) = (
        Fixture::new(false).await,
        TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap(),
    );
    let (lineage, silent) = (&fixture.lineage, silent.local_addr().unwrap().to_string());
    let down = format!("127.0.0.1:{}", quorate_testkit::free_port().unwrap());
    server.gateway.client().create_bucket("own").await.unwrap();
    server.put_untagged("x.versions/a", b"content").await;

    let mut unreachable = server.gateway_with(&[&down, &silent]);
    unreachable.filers.as_mut().unwrap().retry_for = Duration::from_secs(1);
    for (gateway, reason) in [
        (unreachable, down.as_str()),
        (server.gateway_with(&[&other.filer]), "no directory /buckets/own"),
    ] {
        let error = server.try_backup(lineage, &gateway).await.unwrap_err().to_string();
        assert!(error.contains(reason), "{error}");
    }
    assert!(lineage.catalog().await.unwrap().is_empty());

    for (filers, is_checked) in [(&[][..], false), (&[down.as_str(), &server.filer], true)] {
        let manifest = server.try_backup(lineage, &server.gateway_with(filers)).await.unwrap();
        let details = manifest.details::<Details>().unwrap();
        assert_eq!(details.is_checked, is_checked);
        assert!(!is_checked || details.buckets["app"].objects == 1);
    }
}

#[tokio::test]
async fn a_bucket_that_only_lists_as_empty_gets_no_old_lifecycle_rule() {
    let (server, fixture) = (Server::start().await, Fixture::new(false).await);
    let (client, lineage) = (server.gateway.client(), &fixture.lineage);
    client.put_setting("app", "lifecycle", LIFECYCLE).await.unwrap();
    let manifest = server.backup(lineage, 0).await;
    for bucket in ["empty", "used"] {
        client.create_bucket(bucket).await.unwrap();
    }
    client.upload("used", "x.versions/a", [].into()).finish().await.unwrap();
    for (bucket, kept) in [("used", 1), ("empty", 0)] {
        let restored = server.restore(lineage, &manifest, bucket, false).await.unwrap();
        let settings = settings::read(client, bucket).await.unwrap();
        assert_eq!(
            (restored.settings_kept, settings.contains_key("lifecycle")),
            (kept, kept == 0)
        );
    }
}

#[tokio::test]
async fn an_unchanged_entry_needs_no_request_and_every_change_is_noticed() {
    let (server, fixture) = (Server::start().await, Fixture::new(false).await);
    let (client, lineage) = (server.gateway.client(), &fixture.lineage);
    let keys = ["content", "same", "tags", "versioned"];
    for key in keys {
        server.put_untagged(key, b"first").await;
    }
    let first = server.assert_saves(lineage, &keys).await;
    // No request to a gateway could return this header.
    let mut forged = lineage.draft(Kind::Seaweedfs, "s3");
    let buckets = listing::buckets(lineage, &first).await.unwrap();
    let page = &buckets["app"].pages[0];
    let mut objects = listing::page(lineage, &first, page).await.unwrap();
    for object in &mut objects {
        object.head.headers.insert("x-amz-meta-kept".to_owned(), String::new());
    }
    listing::write(lineage, &mut forged, page, &objects).await.unwrap();
    listing::write(lineage, &mut forged, listing::BUCKETS, &buckets)
        .await
        .unwrap();
    lineage.commit(&forged).await.unwrap();

    server.put_untagged("content", b"other").await;
    client.put_tag("app", "tags", "stage").await;
    server.enable_versioning().await;
    server.put_untagged("versioned", b"second").await;
    let second = server.assert_saves(lineage, &keys).await;
    let page = &listing::buckets(lineage, &second).await.unwrap()["app"].pages[0];
    for object in listing::page(lineage, &second, page).await.unwrap() {
        let is_kept = object.head.headers.contains_key("x-amz-meta-kept");
        assert_eq!(is_kept, object.key == "same", "{object:?}");
        assert_eq!(object.tags.contains_key("stage"), object.key == "tags", "{object:?}");
        assert_eq!(
            Some(object.head.etag),
            client.head("app", &object.key).await.unwrap().map(|it| it.etag)
        );
    }
}
