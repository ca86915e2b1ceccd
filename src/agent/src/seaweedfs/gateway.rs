//! Detects an S3 gateway that is stuck on a lost filer while its own filer works (docs/decisions/seaweedfs-hangs.md).
//!
//! A gateway of SeaweedFS 4.18 moves to another filer after any error. It counts each missing entry as a failure of every filer, and
//! tries a filer with three failures only once in 30 s. If that attempt finds no entry either, the wait starts again.
//!
//! The agent probes with an `OPTIONS` request, which shows whether the gateway can look up a bucket.

use std::collections::BTreeSet;
use std::future::pending;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_model::seaweedfs::{Member, MemberKind, ServerRole};
use quorate_seaweedfs::{Client, grpc_address};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::UnixStream;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::command_line::CommandLine;
use super::sockets::listening_ip;
use super::status::{address, is_responsive};

/// The interval between probes.
const POLL_EVERY: Duration = Duration::from_secs(1);
/// The timeout of one probe, in which the gateway may wait twice for each lost host.
const PROBE_TIMEOUT: Duration = Duration::from_secs(30);
/// The number of consecutive probes that must agree. A healthy gateway fails one before it skips the lost filer, and a
/// stuck one passes one in 30 s.
const PROBES: usize = 3;
/// The most bytes read of a probe's response.
const RESPONSE_MAX: u64 = 4096;
/// Probes look up buckets with this prefix, and create none.
const BUCKET: &str = "quorate-probe";

/// Watches the gateway of `weed s3` or `weed filer -s3`.
#[derive(Debug)]
pub(super) struct Monitor<'a> {
    pub(super) client: Client,
    pub(super) command: CommandLine<'a>,
    /// The servers that the masters list.
    pub(super) listed: watch::Receiver<BTreeSet<Member>>,
}

impl Monitor<'_> {
    /// Returns the unreachable filers once the gateway is stuck and may be restarted.
    pub(super) async fn wait_until_stuck(
        &self,
        pid: Option<u32>,
        mut may_restart: impl FnMut() -> bool,
    ) -> BTreeSet<String> {
        let (Some(path), Some(pid)) = (socket_path(self.command), pid) else {
            return pending().await;
        };
        let gateway = Gateway { path, pid };
        // A release that answers probes differently never gets past this, and so is never restarted.
        while gateway.can_look_up(BUCKET).await != Some(true) {
            sleep(POLL_EVERY).await;
        }
        // Like the gateway, this keeps the filers that the masters have dropped.
        let mut known = BTreeSet::from_iter(self.command.values("filer"));
        let mut tolerated_losses = BTreeSet::new();
        loop {
            known.extend(self.listed_filers());
            let lost = unreachable(&known).await;
            tolerated_losses.retain(|filer| lost.contains(filer));
            // Each probe counts as a failure and stays in the gateway's cache, so they are sent only after a new loss.
            if lost != tolerated_losses {
                match self.works(&gateway).await {
                    Some(true) => tolerated_losses = lost,
                    Some(false) if may_restart() => return lost,
                    Some(false) | None => {}
                }
            }
            sleep(POLL_EVERY).await;
        }
    }

    fn listed_filers(&self) -> Vec<String> {
        let listed = self.listed.borrow();
        let filers = listed.iter().filter(|member| member.kind == MemberKind::Filer);
        filers.map(|member| member.address.clone()).collect()
    }

    /// Whether the gateway can look up buckets. `None` if the probes disagree, or if its own filer fails too, so that a
    /// restart would not help.
    async fn works(&self, gateway: &Gateway) -> Option<bool> {
        let own = own_filer(self.command)?;
        let mut first = None;
        self.client.check_filer(&own).await.ok()?;
        for _ in 0..PROBES {
            sleep(POLL_EVERY).await;
            let uncached = format!("{BUCKET}-{:x}", rand::random::<u64>());
            let works = gateway.can_look_up(&uncached).await?;
            self.client.check_filer(&own).await.ok()?;
            if *first.get_or_insert(works) != works {
                return None;
            }
        }
        first
    }
}

async fn unreachable(filers: &BTreeSet<String>) -> BTreeSet<String> {
    let probes = filers.iter().map(|filer| async move {
        let is_up = is_responsive(grpc_address(filer).ok()?).await;
        (!is_up).then(|| filer.clone())
    });
    join_all(probes).await.into_iter().flatten().collect()
}

/// The gateway's Unix socket. `weed server` is left out, because its restart would stop a master or volume server too.
fn socket_path(command: CommandLine<'_>) -> Option<String> {
    let roles = command.roles();
    let option = if roles == BTreeSet::from([ServerRole::Gateway]) {
        "localSocket"
    } else if roles == BTreeSet::from([ServerRole::Filer, ServerRole::Gateway]) {
        "s3.localSocket"
    } else {
        return None;
    };
    let (port, _) = command.ports().pop()?;
    Some(
        command
            .value(option)
            .unwrap_or_else(|| format!("/tmp/seaweedfs-s3-{port}.sock")),
    )
}

/// The filer with which the gateway starts.
pub(super) fn own_filer(command: CommandLine<'_>) -> Option<String> {
    if !command.roles().contains(&ServerRole::Filer) {
        return Some(command.value("filer").unwrap_or_else(|| "localhost:8888".to_owned()));
    }
    let (http, grpc) = *command.ports().first()?;
    let host = command.value("ip").or_else(|| Some(listening_ip(grpc)?.to_string()))?;
    Some(format!("{}.{grpc}", address(&host, http)))
}

/// The Unix socket of the agent's own gateway process.
struct Gateway {
    path: String,
    pid: u32,
}

impl Gateway {
    /// `OPTIONS` needs no S3 key. Its response has `Vary: Origin` unless the lookup of the bucket's CORS rules failed.
    async fn can_look_up(&self, bucket: &str) -> Option<bool> {
        let probe = async {
            let mut stream = UnixStream::connect(&self.path).await.ok()?;
            // Gateways with the same port on different addresses share the default path.
            if u32::try_from(stream.peer_cred().ok()?.pid()?) != Ok(self.pid) {
                return None;
            }
            let request = format!("OPTIONS /{bucket}/ HTTP/1.0\r\nHost: localhost\r\n\r\n");
            stream.write_all(request.as_bytes()).await.ok()?;
            let mut response = String::new();
            stream.take(RESPONSE_MAX).read_to_string(&mut response).await.ok()?;
            response
                .starts_with("HTTP/1.0 200 ")
                .then(|| response.contains("\r\nVary: Origin\r\n"))
        };
        timeout(PROBE_TIMEOUT, probe).await.ok()?
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_gateway_has_a_socket_and_an_own_filer() {
        for (line, expected) in [
            ("weed s3", Some(("/tmp/seaweedfs-s3-8333.sock", "localhost:8888"))),
            ("weed s3 -filer=b:1.2,a:1 -localSocket=s", Some(("s", "b:1.2"))),
            (
                "weed filer -ip=a -port=1 -localSocket=f -s3 -s3.port=2",
                Some(("/tmp/seaweedfs-s3-2.sock", "a:1.10001")),
            ),
            (
                "weed filer -ip=::1 -s3 -s3.localSocket=s",
                Some(("s", "[::1]:8888.18888")),
            ),
            ("weed filer -ip=a", None),
            ("weed server -ip=a", None),
            ("weed server -ip=a -s3", None),
        ] {
            let words = Vec::from_iter(line.split(' ').map(str::to_owned));
            let (path, filer) = (socket_path(CommandLine(&words)), own_filer(CommandLine(&words)));
            assert_eq!(path.as_deref().zip(filer.as_deref()), expected, "{line}");
        }
    }
}
