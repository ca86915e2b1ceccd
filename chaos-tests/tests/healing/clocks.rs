//! One server's clock is wrong.

use std::fs;
use std::process::Stdio;

use anyhow::{Result, ensure};
use quorate_chaos::redis::{Cluster, Layout};
use quorate_chaos::wait::until;
use quorate_chaos::wrong_clock;
use quorate_model::redis::{Denial, Observation};
use quorate_redis::{Client, Tls};
use quorate_testkit::free_port;
use rcgen::{CertificateParams, KeyPair, date_time_ymd};
use tokio::process::Command;

use crate::{promoted, up, write_many};

/// Restarts the replica of shard 1 with its clock five seconds ahead.
fn with_fast_clock() -> Result<Cluster> {
    let mut cluster = up(&Layout::of(6))?;
    let server = cluster.shard_replica_mut(1);
    server.kill()?;
    server.wrapper = wrong_clock::wrapper(&server.folder, 5000)?;
    server.start()?;
    cluster.heals()?;
    Ok(cluster)
}

/// Scenario: One Redis server's clock is five seconds ahead, and another shard's master crashes. Its replica takes over.
#[test]
fn a_fast_clock_does_not_block_a_failover() -> Result<()> {
    let mut cluster = with_fast_clock()?;
    let count = write_many(&cluster)?;
    until("replication", || {
        Ok(cluster.replica().call("DBSIZE")?.parse::<u32>()? >= 1000)
    })?;
    cluster.shard_master_mut(0).kill()?;
    promoted(cluster.replica())?;
    until("the keys", || Ok(cluster.call(&count)? == "1000"))
}

/// Scenario: One Redis server's clock is five seconds ahead. `status` and `doctor` name its host, and no other.
#[test]
fn a_fast_clock_is_a_notice_that_names_the_host() -> Result<()> {
    let cluster = with_fast_clock()?;
    let notice = format!("the clock of host {} is 5.0 s ahead", cluster.shard_replica(1).host);
    for command in ["status", "doctor"] {
        until(command, || {
            let output = cluster.control.output_of(command)?;
            let output = output.split_whitespace().collect::<Vec<_>>().join(" ");
            ensure!(
                output.contains(&notice) && output.matches("the clock of").count() == 1,
                "{output}"
            );
            Ok(true)
        })?;
    }
    Ok(())
}

/// Scenario: A Redis server's clock is reset by years, so that it refuses a valid client certificate. Its poll fails
/// on TLS, not on the password.
#[test]
fn a_clock_reset_by_years_is_not_a_wrong_password() -> Result<()> {
    const YEAR_MS: i64 = 365 * 86_400_000;
    let folder = tempfile::tempdir()?;
    let (certificate, key) = (folder.path().join("crt"), folder.path().join("key"));
    let (mut params, pair) = (CertificateParams::new(["127.0.0.1".to_owned()])?, KeyPair::generate()?);
    params.not_before = date_time_ymd(2025, 1, 1);
    fs::write(&certificate, params.self_signed(&pair)?.pem())?;
    fs::write(&key, pair.serialize_pem())?;
    let (port, bus) = (free_port()?, free_port()?);
    let arguments = format!(
        "redis-server --bind 127.0.0.1 --port 0 --tls-port {port} --cluster-port {bus} --cluster-enabled yes \
         --tls-cluster yes --tls-cert-file crt --tls-key-file key --tls-ca-cert-file crt"
    );
    let runtime = tokio::runtime::Runtime::new()?;
    let _context = runtime.enter();
    let _server = Command::new("setpriv")
        .args(["--pdeathsig", "KILL"])
        .args(wrong_clock::wrapper(folder.path(), -30 * YEAR_MS)?)
        .args(arguments.split(' '))
        .current_dir(folder.path())
        .stdout(Stdio::null())
        .kill_on_drop(true)
        .spawn()?;
    let client = Client::default().encrypted(Some(Tls::load(&certificate, Some((&certificate, &key)), None)?));
    let poll = || runtime.block_on(Box::pin(client.poll_address(&format!("127.0.0.1:{port}"))));
    until("a refusal", || Ok(matches!(poll(), Observation::Denied { .. })))?;
    for observation in (0..20).map(|_| poll()) {
        ensure!(
            !matches!(
                observation,
                Observation::Denied {
                    cause: Denial::Access,
                    ..
                }
            ),
            "{observation}"
        );
    }
    until("a TLS failure", || {
        Ok(matches!(poll(), Observation::Denied { cause: Denial::Tls, .. }))
    })
}
