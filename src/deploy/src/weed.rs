//! The flags of SeaweedFS's servers, for hosts, pods and labs. The caller adds the addresses and the TLS flags.
//!
//! docs/seaweedfs.md has more about the reasons.

/// One copy on another rack, which is another machine.
pub const REPLICATION: &str = "010";

/// `weed master`.
#[derive(Debug)]
pub struct Master<'a> {
    /// The HTTP port.
    pub port: u16,
    /// The directory of its Raft state.
    pub dir: &'a str,
    /// All masters, separated by commas.
    pub masters: &'a str,
    /// The size at which a volume is full.
    pub volume_mib: u32,
    /// The default placement of copies, such as [`REPLICATION`].
    pub replication: &'a str,
    /// Whether it serves its HTTP API, with which any client can delete a bucket's volumes.
    pub has_http_api: bool,
}

/// `weed volume`.
#[derive(Debug)]
pub struct Volume<'a> {
    /// The HTTP port.
    pub port: u16,
    /// The directory of its volumes.
    pub dir: &'a str,
    /// All masters, separated by commas.
    pub masters: &'a str,
    /// The most volumes; as many as fit on the disk if `None`.
    pub volumes_max: Option<u32>,
    /// Its failure domain.
    pub rack: &'a str,
    /// The free space below which it refuses writes; SeaweedFS's default if `None`.
    pub min_free_percent: Option<u8>,
}

/// `weed filer`.
#[derive(Debug)]
pub struct Filer<'a> {
    /// The HTTP port.
    pub port: u16,
    /// All masters, separated by commas.
    pub masters: &'a str,
}

/// `weed s3`, or the gateway inside a filer.
#[derive(Debug)]
pub struct Gateway<'a> {
    /// The S3 port.
    pub port: u16,
    /// The file with the S3 accounts.
    pub identities: &'a str,
    /// Whether that file has policies. SeaweedFS 4.18 applies them only if its IAM API is off.
    pub has_policies: bool,
}

impl Master<'_> {
    /// The flags after the subcommand.
    pub fn flags(&self) -> Vec<String> {
        let mut flags = vec![
            format!("-port={}", self.port),
            format!("-mdir={}", self.dir),
            format!("-peers={}", self.masters),
            format!("-volumeSizeLimitMB={}", self.volume_mib),
            format!("-defaultReplication={}", self.replication),
            // Elects a new leader after 4 s instead of 17 s. Shorter timeouts cause elections on a busy machine, each
            // of which blocks writes for 15 s.
            "-electionTimeout=3s".to_owned(),
            "-heartbeatInterval=300ms".to_owned(),
            // Otherwise, after all masters restart, they reuse the volume ids of servers that register later.
            "-resumeState=true".to_owned(),
        ];
        flags.extend((!self.has_http_api).then(|| "-disableHttp".to_owned()));
        flags.push("-telemetry=false".to_owned());
        flags
    }
}

impl Volume<'_> {
    /// The flags after the subcommand.
    pub fn flags(&self) -> Vec<String> {
        let mut flags = vec![
            format!("-port={}", self.port),
            format!("-dir={}", self.dir),
            format!("-mserver={}", self.masters),
            format!("-max={}", self.volumes_max.unwrap_or(0)),
            format!("-rack={}", self.rack),
        ];
        flags.extend(self.min_free_percent.map(|percent| format!("-minFreeSpace={percent}")));
        flags
    }
}

impl Filer<'_> {
    /// The flags after the subcommand.
    pub fn flags(&self) -> Vec<String> {
        vec![format!("-port={}", self.port), format!("-master={}", self.masters)]
    }
}

impl Gateway<'_> {
    /// The flags, each after `prefix`: `-` for `weed s3`, and `-s3.` for a filer.
    pub fn flags(&self, prefix: &str) -> Vec<String> {
        let mut flags = vec![
            format!("{prefix}port={}", self.port),
            format!("{prefix}config={}", self.identities),
            format!("{prefix}port.iceberg=0"),
        ];
        flags.extend(self.has_policies.then(|| format!("{prefix}iam=false")));
        flags
    }
}
