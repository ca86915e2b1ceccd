//! The text of replies to operators' requests: refusals, forecasts and their warnings.

use crate::seaweedfs::forecast::Forecast;
use crate::seaweedfs::refusal::{Caveat, Refusal, Rejection};

/// The name of the default policy in lists.
pub(in crate::seaweedfs) const DEFAULT_NAME: &str = "(default)";

impl From<Refusal<'_>> for Rejection {
    fn from(refusal: Refusal<'_>) -> Self {
        Self {
            why: why(refusal),
            hint: hint(refusal),
        }
    }
}

fn why(refusal: Refusal<'_>) -> String {
    match refusal {
        Refusal::InvalidName { name } => format!("`{}` is not a valid bucket or directory name", name.escape_debug()),
        Refusal::CopiesNotGiven { name } => format!("the policy of {name} has no number of copies"),
        Refusal::MinimumOutOfRange { minimum, copies } => {
            format!("--minimum {minimum} is not valid with --copies {copies}")
        }
        Refusal::CopiesOutOfRange {
            copies, failure_domain, ..
        } => {
            format!("SeaweedFS cannot have {copies} copies on different {failure_domain}")
        }
        Refusal::NoPolicyToRemove { name } => format!("{name} has no policy"),
        Refusal::WouldStopWrites {
            name,
            minimum,
            failure_domain,
        } => {
            format!(
                "nothing could be written to {name}: there is no room for {minimum} copies on different {failure_domain}"
            )
        }
        Refusal::DirectoryOverlapsBuckets { path, buckets } => format!(
            "{path} cannot have a policy: buckets are in {buckets}, and multipart uploads follow only the rule of a \
             whole bucket"
        ),
        Refusal::DirectoryInOtherCollection { path, other } => {
            format!("a rule in filer.conf puts {path} into the collection `{other}`, and a policy needs one of its own")
        }
        Refusal::ServerNotRunning { server } => format!("`{}` is not a running volume server", server.escape_debug()),
        Refusal::ServerHasShards { server, volumes } => {
            format!("{server} has shards of {volumes} erasure-coded volumes, which Quorate does not move")
        }
        Refusal::NoTargetForVolume {
            server,
            volume,
            placement,
        } => {
            format!("{server} cannot be drained: no other server can take volume {volume} with replication {placement}")
        }
    }
}

fn hint(refusal: Refusal<'_>) -> String {
    match refusal {
        Refusal::InvalidName { .. } => String::from(
            "a bucket name has 3 to 63 of a-z, 0-9, `-` and `.`; a directory starts with `/` and has up to 100 \
             letters, digits and `/._-`",
        ),
        Refusal::CopiesNotGiven { .. } => "give --copies, or --remove".to_owned(),
        Refusal::MinimumOutOfRange { copies, .. } => format!("use a minimum from 1 to {copies}"),
        Refusal::CopiesOutOfRange { max_copies, .. } => format!("use 1 to {max_copies} copies"),
        Refusal::NoPolicyToRemove { .. } => "`quorate storage policy` lists the policies".to_owned(),
        Refusal::WouldStopWrites { .. } => String::from(
            "start more volume servers, raise `-max` of those without free slots, or relax --minimum or --apart",
        ),
        Refusal::DirectoryOverlapsBuckets { .. } => "name the bucket, or give that data a bucket of its own".to_owned(),
        Refusal::DirectoryInOtherCollection { path, .. } => {
            format!("delete that rule in `weed shell`: `fs.configure -locationPrefix {path} -delete -apply`")
        }
        Refusal::ServerNotRunning { .. } => String::from(
            "`quorate explain` lists the servers; `quorate storage repair` replaces the copies of a dead one",
        ),
        Refusal::ServerHasShards { .. } => "move them with `volumeServer.evacuate` in `weed shell`".to_owned(),
        Refusal::NoTargetForVolume { .. } => "add a volume server, free disk space, or raise `-max`".to_owned(),
    }
}

/// The warning for an edit of the policy `name`.
pub(in crate::seaweedfs) fn warning(name: &str, caveat: Caveat) -> String {
    match caveat {
        Caveat::FewerCopiesThanConfigured { copies, configured } => {
            format!("warning: new data of {name} gets {copies} copies, and the configured replication has {configured}")
        }
        Caveat::SingleCopyAllowed => {
            format!("warning: with a minimum of 1, data of {name} can have a single copy and be lost with one disk")
        }
        Caveat::ExistingFilesUnchanged => {
            format!("existing files in {name} keep their replication until they are rewritten")
        }
        Caveat::NoVolumesYet => format!("{name} has no volumes yet: check the name if it should have data"),
        Caveat::VolumesStayBelowConfigured { volumes, configured } => format!(
            "warning: {volumes} volumes of {name} keep fewer than {configured} copies; \
             `quorate storage policy --default` tops them up"
        ),
    }
}

impl Forecast {
    /// Describes the effect, without the warnings.
    #[must_use]
    pub fn lines(&self) -> Vec<String> {
        let gets = self.rule.map_or_else(
            || "the default replication".to_owned(),
            |rule| format!("{} copies ({rule})", rule.copies()),
        );
        let mut lines = vec![
            format!("new data of {} would get {gets}", self.name),
            format!("{} volumes would get further copies: {}", self.volumes, self.estimate),
        ];
        lines.extend((self.waiting > 0).then(|| {
            format!(
                "{} volumes would wait for a server with room, or for their repair",
                self.waiting
            )
        }));
        lines
    }
}
