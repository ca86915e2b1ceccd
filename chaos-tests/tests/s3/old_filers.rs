//! Filers without `/healthz`, as in SeaweedFS 3.55.

use anyhow::{Result, ensure};
use futures_util::{StreamExt as _, stream};
use quorate_chaos::s3::Client;
use reqwest::StatusCode;
use rusty_s3::Credentials;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};

use crate::Case;
use crate::world::World;

pub(crate) const CASES: &[Case] = &[("a_missing_bucket_is_reported_without_healthz", missing_bucket)];

/// Renames the route, so that the filer looks it up as a file.
async fn relay(mut client: TcpStream, filer: &str) -> Result<()> {
    let mut server = TcpStream::connect(filer).await?;
    let ((requests, mut to_client), (mut replies, mut to_server)) = (client.split(), server.split());
    let forward = async {
        let mut lines = BufReader::new(requests).lines();
        while let Some(line) = lines.next_line().await? {
            to_server
                .write_all((line.replace("/healthz", "/hidden") + "\r\n").as_bytes())
                .await?;
        }
        to_server.shutdown().await
    };
    tokio::try_join!(forward, tokio::io::copy(&mut replies, &mut to_client))?;
    Ok(())
}

/// Scenario: The filers have no `/healthz`. HeadBucket of a missing bucket returns 404 instead of waiting for them.
fn missing_bucket(world: &World) -> Result<()> {
    let filer = world.servers()?.filers.remove(0).address;
    let listener = world.run(async { Ok(TcpListener::bind("127.0.0.1:0").await?) })?;
    let proxy = listener.local_addr()?.to_string();
    let (router, _) = world.own_router("plain", |side| side.filers = vec![proxy.clone()])?;
    let [key, secret] = world.keys()?;
    let client = Client::new(&router.store, "never-created", Credentials::new(key, secret))?;
    world.run(async {
        let connections = stream::unfold((), |()| async { Some((listener.accept().await.ok()?.0, ())) });
        let relays = connections.for_each_concurrent(None, |connection| async {
            let _closed = relay(connection, &filer).await;
        });
        let checks = async {
            ensure!(reqwest::get(format!("http://{proxy}/healthz")).await?.status() == StatusCode::NOT_FOUND);
            let status = client.head_bucket().await?;
            ensure!(status == StatusCode::NOT_FOUND, "{status}");
            Ok(())
        };
        tokio::select! {
            () = relays => anyhow::bail!("the proxy stopped"),
            result = checks => result,
        }
    })
}
