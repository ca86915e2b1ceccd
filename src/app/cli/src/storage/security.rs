//! `storage security`: generates a `security.toml` with which a SeaweedFS server accepts only the other servers and the
//! supervisors.

use std::path::{PathBuf, absolute};

use clap::Args;
use quorate_api::pki::CA_CERT;
use quorate_api::tls::Role;
use quorate_output::{Console, Exit, Problem};
use quorate_seaweedfs::{Tls, security_toml_text};

/// The server's certificate and its allowed callers.
#[derive(Debug, Args)]
pub(super) struct SecurityOptions {
    /// The directory with ca.crt and this server's certificate, as the server will see it
    #[arg(value_name = "DIR")]
    dir: PathBuf,
    /// The name of this server's certificate, as given to `quorate pki issue --seaweedfs`
    #[arg(value_name = "ID")]
    id: String,
    /// The certificate names of all other SeaweedFS servers
    #[arg(long, value_name = "ID", value_delimiter = ',')]
    seaweedfs: Vec<String>,
    /// The names of the supervisors
    #[arg(long, value_name = "ID", value_delimiter = ',', required = true)]
    supervisor: Vec<String>,
    /// Mutual TLS for content too, at the volume servers' HTTP ports; needs `storage serve --restart-for`
    #[arg(long)]
    encrypt_content: bool,
}

/// Prints the `security.toml`.
pub(super) fn print(console: Console, options: SecurityOptions) -> anyhow::Result<Exit> {
    let dir = absolute(&options.dir)?;
    let file = |end: &str| dir.join(format!("{}.{end}", options.id));
    let files = Tls {
        ca: dir.join(CA_CERT),
        cert: file("crt"),
        key: file("key"),
        name: None,
    };
    if let Some(missing) = [&files.ca, &files.cert, &files.key]
        .into_iter()
        .find(|file| !file.is_file())
    {
        let what = format!(
            "`{}` is missing, and SeaweedFS would then run without TLS",
            missing.display()
        );
        return Err(Problem::usage(
            what,
            "make it with `quorate pki issue --seaweedfs ID`, and copy it here",
        )
        .into());
    }
    let servers = [options.id]
        .into_iter()
        .chain(options.seaweedfs)
        .map(|id| Role::Seaweedfs.dns_name(&id));
    let supervisors = options.supervisor.iter().map(|id| Role::Supervisor.dns_name(id));
    let callers: Vec<String> = servers.chain(supervisors).collect();
    let toml = security_toml_text(&files, &callers, options.encrypt_content);
    console.verbatim(&format!("{}\n", toml.trim_end()));
    Ok(Exit::Ok)
}
