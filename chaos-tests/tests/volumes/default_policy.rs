//! Uploads through an S3 gateway while volume servers are down.

use anyhow::Context as _;
use quorate_chaos::seaweedfs::{Server, content};
use reqwest::Method;

use super::*;

const LIFECYCLE: &str = "<LifecycleConfiguration><Rule><ID>tmp</ID><Status>Enabled</Status><Filter><Prefix>tmp/</Prefix></Filter>\
                         <Expiration><Days>7</Days></Expiration></Rule></LifecycleConfiguration>";

/// Three volume servers in one rack, a filer and an anonymous gateway.
struct S3 {
    gateway: Server,
    store: Store,
}

impl S3 {
    fn up(replication: &str, settings: &serde_json::Value) -> Result<Self> {
        let flag = format!("-defaultReplication={replication}");
        let mut store = up(&Layout {
            filer: true,
            master_flags: &[&flag],
            ..Layout::of(&[1, 1, 1])
        })?;
        let gateway = site::start_gateway(&store)?;
        store.supervise(settings)?;
        let s3 = Self { gateway, store };
        until("a bucket", || s3.call(Method::PUT, "old", Vec::new()).map(|_| true))?;
        s3.put("old/first")?;
        // This creates no volume, and waits for those that the master is still creating.
        s3.store.get_json("/vol/grow?count=0&collection=old")?;
        Ok(s3)
    }

    fn call(&self, method: Method, path: &str, body: Vec<u8>) -> Result<Vec<u8>> {
        let (status, reply) = self
            .store
            .request(method, &format!("{}/{path}", self.gateway.address), body)?;
        ensure!(
            status.is_success(),
            "{path}: {status} {}",
            String::from_utf8_lossy(&reply)
        );
        Ok(reply)
    }

    fn put(&self, path: &str) -> Result<()> {
        self.call(Method::PUT, path, content(1, SMALL)).map(drop)
    }

    /// A multipart upload of one part, which is sent or else copied from `old/first`.
    fn multipart(&self, path: &str, is_copy: bool) -> Result<()> {
        let element = |xml: Vec<u8>, name: &str| {
            let xml = String::from_utf8(xml)?;
            let value = xml
                .split(&format!("<{name}>"))
                .nth(1)
                .and_then(|rest| rest.split('<').next());
            value.map(str::to_owned).with_context(|| format!("no {name} in {xml}"))
        };
        let id = element(
            self.call(Method::POST, &format!("{path}?uploads"), Vec::new())?,
            "UploadId",
        )?;
        let upload = format!("{path}?uploadId={id}");
        let part = reqwest::Client::new().put(format!("http://{}/{upload}&partNumber=1", self.gateway.address));
        let part = if is_copy {
            part.header("x-amz-copy-source", "/old/first")
        } else {
            part.body(content(1, SMALL))
        };
        self.store
            .run(async { part.timeout(Duration::from_secs(30)).send().await })?
            .error_for_status()?;
        let etag = element(self.call(Method::GET, &upload, Vec::new())?, "ETag")?;
        let parts = format!(
            "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>{etag}</ETag></Part></CompleteMultipartUpload>"
        );
        self.call(Method::POST, &upload, parts.into()).map(drop)
    }

    /// The servers that return an object's data from their own disk.
    fn copies(&self, path: &str) -> Result<usize> {
        let filer = &self.store.filer.as_ref().context("no filer")?.address;
        let (_, entry) = self.store.request(
            Method::GET,
            &format!("{filer}/buckets/{path}?metadata=true"),
            Vec::new(),
        )?;
        let entry: serde_json::Value = serde_json::from_slice(&entry)?;
        let chunk = entry["chunks"][0]["file_id"]
            .as_str()
            .with_context(|| entry.to_string())?;
        let replies = self.store.servers.iter().flat_map(|it| {
            self.store
                .request(Method::GET, &format!("{}/{chunk}", it.address), Vec::new())
        });
        Ok(replies.filter(|(_, data)| *data == content(1, SMALL)).count())
    }

    fn await_copies(&self, paths: &[&str], expected: usize) -> Result<()> {
        let has_them = |path: &&str| {
            until(&format!("{expected} copies of {path}"), || {
                Ok(self.copies(path)? == expected)
            })
        };
        paths
            .iter()
            .try_for_each(has_them)
            .with_context(|| format!("{:#?}", self.store.status()))
    }

    /// Waits until the filer applies this replication under every policy.
    fn await_rule(&self, replication: &str) -> Result<()> {
        until(replication, || {
            let status = self.store.status()?;
            ensure!(
                status
                    .policies
                    .iter()
                    .all(|it| it.replication.as_deref() == Some(replication)),
                "{status:#?}"
            );
            Ok(!status.policies.is_empty())
        })
    }
}

/// Scenario: One of three SeaweedFS volume servers dies under replication 002. Old and new buckets take every kind of upload with two copies, and get the third later.
#[test]
fn with_002_uploads_continue_with_two_copies_and_are_topped_up() -> Result<()> {
    let mut s3 = S3::up("002", &json!({"default_policy": true}))?;
    s3.await_copies(&["old/first"], 3)?;
    s3.store.kill(0)?;
    s3.await_rule("001")?;
    s3.call(Method::PUT, "new", Vec::new())?;
    // This rule is created with the lowered replication.
    s3.call(Method::PUT, "new?lifecycle", LIFECYCLE.into())?;
    let objects = ["old/second", "new/first", "new/tmp/first", "new/parts", "new/copied"];
    objects[..3].iter().try_for_each(|path| s3.put(path))?;
    s3.multipart(objects[3], false)?;
    s3.multipart(objects[4], true)?;
    s3.await_copies(&objects, 2)?;
    s3.store.start(0)?;
    s3.await_copies(&objects, 3)?;
    s3.await_rule("002")?;
    let config = s3.store.run(s3.store.client().filer_config())?;
    ensure!(
        config.default_rule.is_none() && config.rules.values().all(|rule| rule.replication.is_none()),
        "{config:?}"
    );
    Ok(())
}

/// Scenario: An upgraded SeaweedFS with replication 001 enables the default policy as `doctor` advises. With one server left, uploads wait for the operator's consent.
#[test]
fn with_001_a_single_copy_needs_consent() -> Result<()> {
    let mut s3 = S3::up("001", &json!({"grace_s": 3600}))?;
    let is_advised = |store: &Store| {
        Ok(store
            .group()?
            .output_of("--json doctor")?
            .contains("`quorate storage policy --default`"))
    };
    until("the advice", || is_advised(&s3.store))?;
    operate(&s3.store, "storage policy --default")?;
    ensure!(!is_advised(&s3.store)?);
    s3.store.kill(0)?;
    s3.put("old/second")?;
    s3.await_copies(&["old/second"], 2)?;
    s3.store.kill(1)?;
    s3.store.await_finding("bucket.unwritable")?;
    // Long enough for the supervisors' warm-up to pass.
    stays("two copies", 4 * WATCHED, || {
        Ok(s3.store.run(s3.store.client().filer_config())?.default_rule.is_none())
    })?;
    operate(&s3.store, "storage policy --default --minimum 1")?;
    s3.put("old/third")?;
    s3.store.start(1)?;
    s3.await_copies(&["old/third"], 2)
}

/// Scenario: A SeaweedFS bucket has a policy and a lifecycle rule on a prefix, and a volume server dies: uploads under the prefix continue.
#[test]
fn a_lifecycle_rule_follows_the_buckets_policy() -> Result<()> {
    let mut s3 = S3::up("002", &json!({}))?;
    s3.store.storage("policy old --copies 3 --minimum 2")?;
    s3.call(Method::PUT, "old?lifecycle", LIFECYCLE.into())?;
    s3.store.kill(0)?;
    await_output(&s3.store, "policy", "(001)")?;
    s3.put("old/tmp/first")?;
    s3.await_copies(&["old/tmp/first"], 2)?;
    let rules = s3
        .store
        .shell("fs.configure -locationPrefix /buckets/old/pinned/ -replication 002 -apply")?;
    // 4.18 stores the expiry among the filer's rules, and 4.53 only with the bucket.
    ensure!(rules.contains("7d") == version_is("4.18")?, "{rules}");
    let lifecycle = String::from_utf8(s3.call(Method::GET, "old?lifecycle", Vec::new())?)?;
    ensure!(lifecycle.contains("<Days>7</Days>"), "the expiry is gone: {lifecycle}");
    s3.store.await_finding("policy.overridden")?;
    ensure!(
        s3.store
            .status()?
            .advisories
            .iter()
            .any(|it| it.code.as_str() == "policy.bypassed")
    );
    Ok(())
}
