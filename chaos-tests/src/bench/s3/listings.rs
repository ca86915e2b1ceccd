//! The time to list 100,000 keys through the router, divided by the time at a gateway.

use anyhow::{Context as _, Result, ensure};
use mysql_async::prelude::Queryable as _;
use mysql_async::{Conn, OptsBuilder};
use quorate_api::clock::Clock;
use reqwest::Method;
use rusty_s3::Credentials;

use crate::bench::{Figure, Unit};
use crate::lab::Lab;
use crate::s3::Client;

const KEYS: usize = 100_000;
/// The bucket, the keys per folder, and whether it has versioning.
const LAYOUTS: [(&str, usize, bool); 3] = [
    ("flat", KEYS, false),
    ("folders", 1000, false),
    ("versions", KEYS, true),
];
/// The store's hash of a directory: the first eight bytes of its MD5, signed.
const HASH: &str = "CAST(CAST(CONV(LEFT(MD5(directory), 16), 16, 10) AS UNSIGNED) AS SIGNED)";

/// Lists each layout with `ListObjectsV2` on both paths in every round.
///
/// # Errors
/// If a request fails, or a listing has the wrong number of keys.
pub async fn listings(lab: &Lab, rounds: usize) -> Result<Vec<Figure>> {
    let info = lab.info()?;
    let app = &info.accounts["app"];
    let gateway = &info.seaweedfs.as_ref().context("no SeaweedFS")?.gateways[0].address;
    let router = info.routers[0].s3.as_ref().context("no S3 listener")?;
    let mut figures = Vec::new();
    for (bucket, per_folder, has_versions) in LAYOUTS {
        let client = |address| Client::new(address, bucket, Credentials::new(&app.user, &app.password));
        let paths = [client(gateway)?, client(router)?];
        paths[1].create_bucket().await?;
        if has_versions {
            paths[1].keep_versions().await?;
        }
        paths[1].put("d000/k000000", vec![1; 10_000]).await?;
        multiply(lab, bucket, per_folder).await?;
        let (mut ratios, mut direct) = (Vec::new(), Vec::new());
        for round in 0..rounds {
            let mut seconds = [0.0; 2];
            for path in [round % 2, 1 - round % 2] {
                let begun = Clock.now();
                let count = count_keys(&paths[path]).await?;
                seconds[path] = Clock.now().since(begun).as_secs_f64();
                ensure!(count == KEYS, "{bucket}: {count} keys on path {path}");
            }
            ratios.push(seconds[1] / seconds[0]);
            direct.push(seconds[0] * 1000.0);
        }
        let name = format!("listing of {KEYS} keys, {bucket}");
        figures.extend(Figure::of(
            &format!("{name}: router by direct"),
            Unit::Ratio,
            ratios,
            &[],
        ));
        figures.extend(Figure::of(&format!("{name}: direct"), Unit::Milliseconds, direct, &[]));
    }
    Ok(figures)
}

/// Copies the one object's rows in the metadata store, because uploading so many would take longer than the benchmark.
async fn multiply(lab: &Lab, bucket: &str, per_folder: usize) -> Result<()> {
    let info = lab.info()?;
    let (host, port) = info.routers[0].tunnel.rsplit_once(':').context("no port")?;
    let admin = &info.accounts["admin"];
    let options = OptsBuilder::default()
        .ip_or_hostname(host)
        .tcp_port(port.parse()?)
        .user(Some(&admin.user))
        .pass(Some(&admin.password))
        .db_name(Some(quorate_seaweedfs::store::SCHEMA))
        .prefer_socket(false);
    let mut store = Conn::new(options).await?;
    let renamed = |column| {
        let folder = format!("CONCAT('d', LPAD(seq DIV {per_folder}, 3, '0'))");
        format!("REPLACE(REPLACE({column}, 'd000', {folder}), 'k000000', CONCAT('k', LPAD(seq, 6, '0')))")
    };
    let (name, directory) = (renamed("name"), renamed("directory"));
    let copies = format!(
        "SELECT {name} AS name, {directory} AS directory, meta FROM `{bucket}`, seq_1_to_{} \
         WHERE name <> 'd000' OR seq MOD {per_folder} = 0",
        KEYS - 1
    );
    let columns = "name, directory, meta";
    let insert = format!("INSERT INTO `{bucket}` (dirhash, {columns}) SELECT {HASH}, {columns} FROM ({copies}) copies");
    store.query_drop(insert).await?;
    Ok(store.query_drop(format!("ANALYZE TABLE `{bucket}`")).await?)
}

async fn count_keys(client: &Client) -> Result<usize> {
    let (mut count, mut token) = (0, None::<String>);
    loop {
        let query = token.iter().map(|token| ("continuation-token", token.as_str()));
        let query = Vec::from_iter(query.chain([("list-type", "2")]));
        let response = client.call(Method::GET, "", &query, &[])?.send().await?;
        let xml = response.error_for_status()?.text().await?;
        count += xml.matches("<Key>").count();
        let next = xml.split_once("<NextContinuationToken>");
        token = next.and_then(|(_, rest)| Some(rest.split_once('<')?.0.to_owned()));
        if token.is_none() || count > KEYS {
            return Ok(count);
        }
    }
}
