//! Client libraries of four languages do what applications do, at a gateway and through the router: they must not notice.

use std::path::Path;
use std::process::Command;

use anyhow::{Result, ensure};
use quorate_chaos::clients::{Clients, output, same};

use crate::Case;
use crate::world::World;

pub(crate) const CASES: &[Case] = &[
    ("libraries_boto3_and_s3cmd", python),
    ("libraries_boto3_goes_on_after_an_empty_object", after_an_empty_object),
    ("libraries_minio_go", go),
    ("libraries_aws_sdk_for_javascript", node),
    ("libraries_aws_sdk_for_rust", in_rust),
];
/// Fewer lines mean that a program gave up.
const LINES_MIN: usize = 20;

fn clients() -> Result<Clients> {
    let sources = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/s3/libraries");
    Clients::new(&sources, "s3")
}

/// Runs a program that takes address, access key, secret key and the bucket that it makes.
fn compare(world: &World, name: &str, command: &Command) -> Result<()> {
    let [gateway, router] = world.ways()?;
    let run = |address: &str, way: &str| {
        let [access, secret] = world.keys()?;
        let mut again = Command::new(command.get_program());
        let arguments = [address, &access, &secret, &format!("{name}-{way}")];
        output(again.args(command.get_args()).args(arguments))
    };
    let directly = run(&gateway, "directly")?;
    ensure!(directly.lines().count() > LINES_MIN, "too little was done:\n{directly}");
    same(&directly, &run(&router, "through")?)
}

/// Scenario: An application uses S3 with boto3 and s3cmd: parts, ranges, links, tags, copies, lists, odd names, checksums in trailers.
fn python(world: &World) -> Result<()> {
    compare(world, "boto3", &clients()?.python()?)
}

/// Directly at a gateway, this waits for a minute and fails.
///
/// Scenario: `aws s3 sync` uploads an empty file and then another one: both succeed through the router.
fn after_an_empty_object(world: &World) -> Result<()> {
    const PROGRAM: &str = "
import sys, boto3, botocore.config
address, access, secret = sys.argv[1:]
config = botocore.config.Config(retries={'total_max_attempts': 1}, s3={'addressing_style': 'path'})
s3 = boto3.client('s3', 'us-east-1', endpoint_url='http://' + address, aws_access_key_id=access, aws_secret_access_key=secret, config=config)
for body in (b'', b'full') * 3:
    print(s3.put_object(Bucket='plain', Key='in-turn', Body=body)['ETag'])
";
    let python = clients()?.python()?;
    let [_, router] = world.ways()?;
    // The last argument is the usual script.
    let interpreter = python.get_args().take(python.get_args().len() - 1);
    let mut command = Command::new(python.get_program());
    command.args(interpreter).args(["-c", PROGRAM, &router]);
    let tags = output(command.args(world.keys()?))?;
    ensure!(tags.lines().count() == 6, "{tags}");
    Ok(())
}

/// Scenario: An application uses S3 with minio-go.
fn go(world: &World) -> Result<()> {
    compare(world, "minio", &clients()?.go()?)
}

/// Scenario: An application uses S3 with Amazon's client for JavaScript.
fn node(world: &World) -> Result<()> {
    compare(world, "aws", &clients()?.node()?)
}

/// Scenario: An application uses S3 with Amazon's client for Rust (`aws-sdk-s3`).
fn in_rust(world: &World) -> Result<()> {
    let mut cargo = Command::new(env!("CARGO"));
    let manifest = concat!(env!("CARGO_MANIFEST_DIR"), "/s3-client/Cargo.toml");
    cargo.args([
        "run",
        "--quiet",
        "--locked",
        "--features",
        "sdk",
        "--manifest-path",
        manifest,
        "--",
    ]);
    compare(world, "rust", &cargo)
}
