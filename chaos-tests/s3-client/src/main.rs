//! Makes the S3 requests of a typical application and prints the answers, so that a test can compare two endpoints.

mod session;

use std::io::Write as _;

use anyhow::{Result, bail};

fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let Ok([address, access, secret, bucket]) = <[String; 4]>::try_from(arguments) else {
        bail!("usage: s3-client HOST:PORT ACCESS_KEY SECRET_KEY NEW_BUCKET");
    };
    // The HTTP client requires a provider, although nothing here is encrypted.
    let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
    let answers = tokio::runtime::Runtime::new()?.block_on(session::talk(&address, &[access, secret], &bucket))?;
    Ok(std::io::stdout().write_all(answers.as_bytes())?)
}
