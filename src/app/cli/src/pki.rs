//! `pki`: issues, renews and revokes certificates offline.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use quorate_api::pki::{Authority, CA_CERT, CA_CRL, DAYS_MAX, PkiError, Renewed, RevocationTarget};
use quorate_api::tls::{PeerName, Role};
use quorate_output::{Console, Exit, Problem};
use serde::Serialize;

#[derive(Debug, Clone, clap::Args)]
pub(super) struct PkiOptions {
    #[command(subcommand)]
    verb: PkiVerb,
}

#[derive(Debug, Clone, clap::Subcommand)]
enum PkiVerb {
    /// Create a CA, and one certificate per named process
    Init(Certificates),
    /// Issue certificates from an existing CA; an existing name gets a replacement
    Issue(Certificates),
    /// Renew the certificates that are past two thirds of their lifetime
    Renew(RenewOptions),
    /// Revoke certificates: writes ca.crl, which must be copied next to every ca.crt; running processes reload it
    Revoke(RevokeOptions),
}

#[derive(Debug, Clone, clap::Args)]
struct Certificates {
    /// The CA directory; do not copy its ca.key to servers
    #[arg(value_name = "DIR")]
    dir: PathBuf,
    /// The cluster's id, as in the configuration; components refuse certificates of other clusters. Repeat it for supervisors of several
    /// clusters. Omitting it is deprecated: every cluster that trusts this authority then accepts the certificates
    #[arg(long, value_name = "ID")]
    cluster: Vec<String>,
    #[command(flatten)]
    life: LifeOptions,
    /// A supervisor, with the hosts under which its API is reached: s1 or s1=10.0.0.1,s1.example.org
    #[arg(long, value_name = "ID[=HOST,..]")]
    supervisor: Vec<String>,
    /// An agent: m1
    #[arg(long, value_name = "ID[=HOST,..]")]
    agent: Vec<String>,
    /// A router: r1
    #[arg(long, value_name = "ID[=HOST,..]")]
    router: Vec<String>,
    /// A Redis server, for its `tls-cert-file`: c1
    #[arg(long, value_name = "ID[=HOST,..]")]
    redis: Vec<String>,
    /// SeaweedFS servers, for their `security.toml` (`quorate storage security`): w1
    #[arg(long, value_name = "ID[=HOST,..]")]
    seaweedfs: Vec<String>,
    /// A backup worker. Its certificate must name all clusters
    #[arg(long, value_name = "ID")]
    backup: Vec<String>,
}

#[derive(Debug, Clone, Copy, clap::Args)]
struct LifeOptions {
    /// Validity in days; `quorate doctor` warns after two thirds of it
    #[arg(long, value_name = "DAYS", default_value_t = quorate_api::pki::DEFAULT_VALIDITY_DAYS, value_parser = clap::value_parser!(u32).range(1..=i64::from(DAYS_MAX)))]
    days: u32,
}

#[derive(Debug, Clone, clap::Args)]
struct RenewOptions {
    /// The CA directory
    #[arg(value_name = "DIR")]
    dir: PathBuf,
    /// The cluster id for the new certificates [default: that of the old ones]
    #[arg(long, value_name = "ID")]
    cluster: Vec<String>,
    #[command(flatten)]
    life: LifeOptions,
    /// Renew all certificates regardless of age
    #[arg(long)]
    all: bool,
}

#[derive(Debug, Clone, clap::Args)]
struct RevokeOptions {
    /// The CA directory
    #[arg(value_name = "DIR")]
    dir: PathBuf,
    /// Revoke all existing certificates of this supervisor
    #[arg(long, value_name = "ID")]
    supervisor: Vec<String>,
    /// Revoke all existing certificates of this agent
    #[arg(long, value_name = "ID")]
    agent: Vec<String>,
    /// Revoke all existing certificates of this router
    #[arg(long, value_name = "ID")]
    router: Vec<String>,
    /// Revoke all existing certificates of this Redis server
    #[arg(long, value_name = "ID")]
    redis: Vec<String>,
    /// Revoke all existing certificates of this backup worker
    #[arg(long, value_name = "ID")]
    backup: Vec<String>,
    /// The certificate with this serial number, in hexadecimal
    #[arg(long, value_name = "HEX")]
    serial: Vec<String>,
}

#[derive(Debug, Serialize)]
struct Outcome {
    ca: PathBuf,
    certificates: Vec<Issued>,
}

#[derive(Debug, Serialize)]
struct Issued {
    name: String,
    cert: PathBuf,
    key: PathBuf,
}

#[derive(Debug, Serialize)]
struct Revoked {
    crl: PathBuf,
    serials: Vec<String>,
}

impl Certificates {
    /// The role, name and hosts of each requested certificate. Names must be unique across roles, because the files are
    /// named after them.
    fn named(&self) -> Result<Vec<(Role, &str, &str)>, Problem> {
        let mut names = BTreeSet::new();
        let mut named = Vec::new();
        for (role, texts) in [
            (Role::Supervisor, &self.supervisor),
            (Role::Agent, &self.agent),
            (Role::Router, &self.router),
            (Role::Redis, &self.redis),
            (Role::Seaweedfs, &self.seaweedfs),
            (Role::Backup, &self.backup),
        ] {
            for text in texts {
                let (name, hosts) = text.split_once('=').unwrap_or((text, ""));
                check_name(name, "--agent m1")?;
                if !names.insert(name) {
                    return Err(Problem::usage(
                        format!("`{name}` is named twice: one certificate would overwrite the other"),
                        "give every process a name of its own, for example s1, m1 and r1",
                    ));
                }
                named.push((role, name, hosts));
            }
        }
        Ok(named)
    }
}

pub(super) fn run(console: Console, options: &PkiOptions) -> anyhow::Result<Exit> {
    match &options.verb {
        PkiVerb::Init(wanted) => issue_all(console, wanted, |dir| Authority::create(dir, "Quorate root")),
        PkiVerb::Issue(wanted) => issue_all(console, wanted, Authority::load),
        PkiVerb::Renew(options) => renew(console, options),
        PkiVerb::Revoke(options) => revoke(console, options),
    }
}

fn issue_all(
    console: Console,
    wanted: &Certificates,
    open: impl FnOnce(&Path) -> Result<Authority, PkiError>,
) -> anyhow::Result<Exit> {
    check_clusters(&wanted.cluster)?;
    let named = wanted.named()?;
    let authority = usable(open(&wanted.dir), &wanted.dir)?;
    let authority = authority
        .with_clusters(wanted.cluster.iter().map(String::as_str))
        .with_days(wanted.life.days);
    let certificates = named
        .into_iter()
        .map(|(role, name, hosts)| issue(&authority, role, name, hosts));
    let certificates = certificates.collect::<anyhow::Result<_>>()?;
    print_issued(console, &wanted.dir, certificates)?;
    if wanted.cluster.is_empty() {
        console.remark(format_args!(
            "warning: omitting --cluster is deprecated: every cluster that trusts this authority accepts certificates that name no \
             cluster. They expire in {} days (--days). Add the cluster with `quorate pki renew {} --all --cluster ID`",
            wanted.life.days,
            wanted.dir.display()
        ));
    }
    console.remark("every process needs ca.crt and its own pair; keep ca.key offline");
    Ok(Exit::Ok)
}

fn usable<T>(found: Result<T, PkiError>, dir: &Path) -> anyhow::Result<T> {
    found.map_err(|error| {
        Problem::new(
            format!("cannot use `{}` as a CA directory", dir.display()),
            "`quorate pki init DIR` creates a new one; `quorate pki issue DIR` adds certificates to an existing one",
        )
        .because(error)
        .into()
    })
}

fn print_issued(console: Console, dir: &Path, certificates: Vec<Issued>) -> anyhow::Result<()> {
    let ca = dir.join(CA_CERT);
    if console.json {
        return console.document(&Outcome { ca, certificates });
    }
    console.line(format_args!("root certificate: {}", ca.display()));
    for issued in &certificates {
        console.line(format_args!(
            "{}: {} and {}",
            issued.name,
            issued.cert.display(),
            issued.key.display()
        ));
    }
    Ok(())
}

fn check_clusters(clusters: &[String]) -> Result<(), Problem> {
    let mut all = clusters.iter();
    all.try_for_each(|cluster| check_name(cluster, "--cluster prod"))
}

fn check_name(name: &str, example: &str) -> Result<(), Problem> {
    if !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '-') {
        return Ok(());
    }
    Err(Problem::usage(
        format!("`{name}` is not a valid name"),
        format!("use letters, digits and hyphens, for example {example}"),
    ))
}

fn issue(authority: &Authority, role: Role, name: &str, hosts: &str) -> anyhow::Result<Issued> {
    let hosts: Vec<String> = hosts
        .split(',')
        .filter(|host| !host.is_empty())
        .map(str::to_owned)
        .collect();
    let files = authority.issue(role, name, &hosts).map_err(|error| {
        Problem::new(
            format!("cannot issue a certificate for `{name}`"),
            "check the names, the hosts and the directory",
        )
        .because(error)
    })?;
    Ok(Issued {
        name: role.dns_name(name),
        cert: files.cert,
        key: files.key,
    })
}

fn renew(console: Console, options: &RenewOptions) -> anyhow::Result<Exit> {
    let mut authority = usable(Authority::load(&options.dir), &options.dir)?.with_days(options.life.days);
    check_clusters(&options.cluster)?;
    authority = authority.with_clusters(options.cluster.iter().map(String::as_str));
    let renewals = authority.renew(options.all).map_err(|error| {
        Problem::new(
            "not every certificate is renewed",
            "check the directory and repeat; completed steps are skipped",
        )
        .because(error)
    })?;
    let nameless = renewals.iter().find(|it| it.old.clusters.is_empty());
    let mut certificates = Vec::new();
    for renewal in &renewals {
        let name = renewal.old.holder.to_string();
        match &renewal.now {
            Renewed::New(files) => certificates.push(Issued {
                name,
                cert: files.cert.clone(),
                key: files.key.clone(),
            }),
            Renewed::NotDue => console.remark(format_args!("{name}: good until {}", renewal.old.validity.last_day())),
            Renewed::Revoked => console.remark(format_args!("{name}: revoked; `quorate pki issue` makes a new one")),
        }
    }
    print_issued(console, &options.dir, certificates)?;
    if let Some(old) = nameless.filter(|_| options.cluster.is_empty()) {
        console.remark(format_args!(
            "{} names no cluster: renew with --cluster ID",
            old.old.holder
        ));
    }
    console.remark("replace the keys and certificates on their hosts; running processes reload them");
    Ok(Exit::Ok)
}

fn revoke(console: Console, options: &RevokeOptions) -> anyhow::Result<Exit> {
    let authority = usable(Authority::load(&options.dir), &options.dir)?;
    let named = [
        (Role::Supervisor, &options.supervisor),
        (Role::Agent, &options.agent),
        (Role::Router, &options.router),
        (Role::Redis, &options.redis),
        (Role::Backup, &options.backup),
    ];
    let named = named.into_iter().flat_map(|(role, names)| {
        names.iter().map(move |name| {
            let name = name.clone();
            RevocationTarget::Name(PeerName { role, name })
        })
    });
    let wanted: Vec<RevocationTarget> = named
        .chain(options.serial.iter().cloned().map(RevocationTarget::Serial))
        .collect();
    if wanted.is_empty() {
        return Err(Problem::usage(
            "no certificate to revoke was specified",
            "name it: --router r1, --agent, --supervisor, or --serial with a certificate's number",
        )
        .into());
    }
    let mut serials = Vec::new();
    for which in wanted {
        let unknown =
            matches!(&which, RevocationTarget::Serial(serial) if !usable(authority.has_issued(serial), &options.dir)?);
        if unknown {
            console.remark(format_args!(
                "{which} matches no certificate in this directory: compare it with `openssl x509 -serial` of the one you mean"
            ));
        }
        let revoked = authority.revoke(&which).map_err(|error| {
            let what = format!("cannot revoke `{which}`");
            let remedy =
                "see the names in the directory; a serial number is in hexadecimal, as `openssl x509 -serial` prints it";
            match error {
                PkiError::NotIssued(_) => Problem::usage(what, remedy).because(error),
                _ => Problem::new(what, "check the folder").because(error),
            }
        })?;
        serials.extend(revoked);
    }
    let crl = options.dir.join(CA_CRL);
    if console.json {
        console.document(&Revoked { crl, serials })?;
        return Ok(Exit::Ok);
    }
    for serial in &serials {
        console.line(format_args!("revoked: {serial}"));
    }
    console.remark(format_args!(
        "copy {} beside ca.crt on every host of a supervisor, agent or router; within half a minute its connections end",
        crl.display()
    ));
    Ok(Exit::Ok)
}
