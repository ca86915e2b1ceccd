//! Filer entries whose chunks are gone, as after a rewind of the metadata store.

use anyhow::Context as _;
use quorate_chaos::seaweedfs::content;
use reqwest::Method;
use serde_json::Value;

use super::*;

/// Scenario: The filers list one object whose chunk was deleted, and one whose volume was. Both kinds of scrub and `doctor` name them, until they are replaced.
#[test]
fn a_scrub_reports_objects_whose_chunks_are_gone() -> Result<()> {
    let mut store = up(&Layout {
        filer: true,
        master_flags: &["-defaultReplication=000"],
        ..Layout::of(&[1])
    })?;
    store.supervise(&json!({}))?;
    let filer = &store.filer.as_ref().context("no filer")?.address;
    let call = |method: Method, url: String, body| {
        let (status, reply) = store.request(method, &url, body)?;
        ensure!(
            status.is_success(),
            "{url}: {status} {}",
            String::from_utf8_lossy(&reply)
        );
        Ok(reply)
    };
    let put = |path: &str| {
        until(path, || {
            call(Method::PUT, format!("{filer}{path}"), content(1, SMALL)).map(|_| true)
        })
    };
    let (deleted, lost) = ("/buckets/one/folder/last", "/buckets/two/lost");
    for bucket in ["one", "two"] {
        store.get_json(&format!("/vol/grow?count=1&collection={bucket}"))?;
    }
    // The damaged entry is on the second page of its folder.
    (0..260).try_for_each(|nth| put(&format!("/buckets/one/folder/{nth}")))?;
    put(deleted)?;
    put(lost)?;
    let report = store.storage("check --scrub")?;
    ensure!(!report.contains("(objects."), "{report}");

    let entry: Value = serde_json::from_slice(&call(
        Method::GET,
        format!("{filer}{deleted}?metadata=true"),
        Vec::new(),
    )?)?;
    let chunk = entry["chunks"][0]["file_id"].as_str().context("no chunk")?;
    call(
        Method::DELETE,
        format!("{}/{chunk}", store.server().address),
        Vec::new(),
    )?;
    call(
        Method::GET,
        format!("{}/col/delete?collection=two", store.master().address),
        Vec::new(),
    )?;
    until("the masters forget the volume", || {
        let servers = store.topology()?.servers;
        Ok(servers
            .values()
            .flat_map(|it| it.volumes.values())
            .all(|it| it.collection != "two"))
    })?;
    let job = operate(&store, "storage scrub")?;
    ensure!(job.contains("2 objects have missing chunks"), "{job}");
    for report in [store.storage("check --scrub")?, operate(&store, "doctor --json")?] {
        ensure!(
            ["found 2 objects", deleted, lost]
                .iter()
                .all(|text| report.contains(text)),
            "{report}"
        );
    }

    put(deleted)?;
    call(Method::DELETE, format!("{filer}{lost}"), Vec::new())?;
    operate(&store, "storage scrub")?;
    let findings = store.status()?.findings;
    ensure!(findings.iter().all(|it| it.code.as_str() != "objects.broken"));
    Ok(())
}
