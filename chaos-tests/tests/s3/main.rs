//! S3 through the router on a real SeaweedFS: requests succeed, whichever server dies meanwhile.
//!
//! ```text
//!   requests   applications' requests, compared with a gateway's own responses
//!   libraries  client libraries of four languages
//!   listings   complete and in byte order, compared with a sorted map
//!   during     a server is lost during a multipart upload, a model load or a policy change
//!   failover   writers and readers while servers are killed and frozen: nothing confirmed is lost, nothing fails
//!   restarts   gateways and filers are drained before a planned stop
//!   hung       a server hangs with its agent, for longer than clients wait
//!   lost       all copies of a volume are gone
//!   slow       uploads and copies that take long, or are overtaken
//!   absence    a failed lookup is never reported as a missing object
//!   unauthenticated  with mutual TLS, callers without a certificate can neither read nor delete
//!   kept       a cached bucket can be read while the store is down
//!   outage     the requests of SDKs are answered from the cache
//!   integrity  corrupt copies and the cache
//!   hazards    requests with which SeaweedFS destroys objects are refused
//!   copies     a copy has what the client requested, or is refused
//!   versioning writes that SeaweedFS gets wrong in buckets with versioning
//!   metadata   reused bucket names, and keys with trailing spaces
//!   upgrade    from one release of SeaweedFS to another
//!   pacing     the router against one gateway, with varied sizes and pacing
//! ```
//! Most tests share one lab and run in sequence. No test asserts a duration.

mod absence;
#[path = "../shared/cases.rs"]
mod cases;
mod completion;
mod copies;
mod directories;
mod during;
mod failover;
mod hazards;
mod hung;
mod integrity;
mod kept;
mod libraries;
mod listings;
mod load;
mod lost;
mod masters;
mod metadata;
mod old_filers;
mod outage;
mod pacing;
mod reply;
mod requests;
mod restarts;
mod slow;
mod unauthenticated;
mod upgrade;
mod versioning;
mod world;

use std::process::ExitCode;

use anyhow::Result;

use cases::Cases;
use world::World;

/// One named test.
type Case = (&'static str, fn(&World) -> Result<()>);

fn main() -> ExitCode {
    // The HTTP clients need a crypto provider even without TLS.
    let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
    let cases = Cases {
        quiet: &[
            requests::CASES,
            hazards::CASES,
            copies::CASES,
            versioning::CASES,
            metadata::QUIET,
            directories::QUIET,
            listings::QUIET,
            old_filers::CASES,
            pacing::CASES,
            libraries::CASES,
        ],
        faults: &[
            integrity::CASES,
            metadata::FAULTS,
            directories::FAULTS,
            listings::FAULTS,
            outage::CASES,
            kept::CASES,
            completion::CASES,
            slow::CASES,
            during::CASES,
            failover::CASES,
            absence::CASES,
        ],
        alone: &[
            absence::ALONE,
            during::ALONE,
            hung::ALONE,
            lost::ALONE,
            failover::ALONE,
            restarts::ALONE,
            unauthenticated::ALONE,
            upgrade::cases(),
        ],
    };
    cases::run(&cases, World::up)
}
