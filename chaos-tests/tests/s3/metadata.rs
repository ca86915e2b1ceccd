//! The filers' tables in MariaDB: reused bucket names, and keys with trailing spaces.

use anyhow::{Result, ensure};
use mysql_async::prelude::Queryable as _;
use quorate_chaos::s3::Client;
use reqwest::{Method, StatusCode};
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::Case;
use crate::world::{World, hang_agent, signal, until, whole};

pub(crate) const QUIET: &[Case] = &[
    ("keys_that_differ_in_trailing_spaces_are_distinct", |world| {
        world.run(distinct(&world.plain()?))
    }),
    ("an_interrupted_table_migration_resumes", migration),
];
pub(crate) const FAULTS: &[Case] = &[("a_recreated_bucket_survives_filer_restarts", recreated)];

async fn distinct(client: &Client) -> Result<()> {
    let keys = ["pad/a", "pad/a ", "pad/a  ", "pad/d /k", "pad/d/k"];
    for key in keys {
        client.put(key, key.into()).await?;
    }
    for key in keys {
        ensure!(client.get(key).await? == key.as_bytes(), "{key:?} was overwritten");
    }
    for (prefix, count) in [("pad/", 5), ("pad/a", 3), ("pad/a ", 2)] {
        let (_, list) = client.query("", ("prefix", prefix)).await?;
        ensure!(list.matches("<Key>").count() == count, "{prefix:?}: {list}");
    }
    client.send(Method::DELETE, "pad/a ").await?.error_for_status()?;
    ensure!(client.get("pad/a").await? == b"pad/a");
    Ok(())
}

/// Scenario: The tables of an older filer store are converted while it runs. One is locked, so the command fails and is repeated.
fn migration(world: &World) -> Result<()> {
    let tables = |flags: &[&str]| -> Result<Value> {
        let report = world.must(&[&["--json", "storage", "migrate"], flags].concat())?;
        Ok(serde_json::from_str::<Value>(&report)?["tables"].take())
    };
    world.run(async {
        let mut database = world.filer_store().await?;
        for table in ["filemeta", "models"] {
            let sql = format!("ALTER TABLE {table} CONVERT TO CHARACTER SET utf8mb4 COLLATE utf8mb4_bin");
            database.query_drop(sql).await?;
        }
        database
            .query_drop("CREATE TABLE not_a_bucket (name VARCHAR(9) PRIMARY KEY)")
            .await?;
        ensure!(tables(&["--dry-run"])? == json!(["filemeta", "models"]));
        database.query_drop("BEGIN; SELECT COUNT(*) FROM models").await?;
        let blocked = tables(&[]);
        ensure!(format!("{blocked:?}").contains("run the command again"), "{blocked:?}");
        database.query_drop("COMMIT; DROP TABLE not_a_bucket").await?;
        ensure!(tables(&[])? == json!(["models"]));
        ensure!(tables(&[])? == json!([]));
        ensure!(world.at_gateways("models")?[0].get("first").await? == [1; 10_000]);
        distinct(&world.kept()?).await
    })
}

/// Scenario: A bucket is deleted and created again. Then the other filer restarts and replays the deletion: no object is lost.
fn recreated(world: &World) -> Result<()> {
    let (client, filers) = (world.through_router("reused")?, world.servers()?.filers);
    let at_first = |bucket: &str| format!("http://{}/buckets/{bucket}", filers[0].address);
    let http = reqwest::Client::new();
    world.run(async {
        // Once as applications do it, and once at the filer whose log is replayed below.
        for delete in [
            client.call(Method::DELETE, "", &[], &[])?,
            http.delete(at_first("reused?recursive=true")),
        ] {
            client.put("old", Vec::new()).await?;
            delete.send().await?.error_for_status()?;
            client.create_bucket().await?;
            ensure!(client.send(Method::HEAD, "old").await?.status() == StatusCode::NOT_FOUND);
        }
        client.put("dir/new", vec![2; 5000]).await?;

        // Replaying a bucket's creation creates its table, which shows how far the replay has come.
        let mut database = world.filer_store().await?;
        let down = hang_agent(&filers[1])?;
        signal(&filers[1], Signal::KILL)?;
        http.post(at_first("replayed/")).send().await?.error_for_status()?;
        let mut drop_table = async || Ok(database.query_drop("DROP TABLE replayed").await.map(|()| true)?);
        until("the table", &mut drop_table).await?;
        drop(down);
        until("the replay", &mut drop_table).await?;
        http.delete(at_first("replayed?recursive=true"))
            .send()
            .await?
            .error_for_status()?;
        Ok(())
    })?;
    whole(world)?;
    ensure!(world.run(client.get("dir/new"))? == [2; 5000]);
    Ok(())
}
