//! Turns the routers' reports on their S3 listeners into findings. It takes no action, and does no IO.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_api::rest::{FindingView, SeverityView};
use quorate_api::s3::{ListingFault, REPORT_INTERVAL, Report};
use quorate_model::{FindingCode, Moment, RouterId};

/// A fault that is not reported again within this time is over.
const CURRENT_FOR: Duration = REPORT_INTERVAL.saturating_mul(5);
/// Sidecars share a configuration, so a sample of them is enough.
const REPORTS_MAX: usize = 64;
/// The number of routers that a finding names.
const NAMED_MAX: usize = 3;

/// The time of each router's last report of each fault.
#[derive(Debug, Default)]
pub(crate) struct S3Routers(BTreeMap<(ListingFault, RouterId), Moment>);

impl S3Routers {
    pub(crate) fn receive(&mut self, now: Moment, report: Report) {
        self.0.retain(|_, at| now.since(*at) < CURRENT_FOR);
        let key = (report.listing_fault, report.router);
        if self.0.len() < REPORTS_MAX || self.0.contains_key(&key) {
            self.0.insert(key, now);
        }
    }

    /// One finding for each kind of fault.
    pub(crate) fn findings(&self, now: Moment) -> Vec<FindingView> {
        let mut routers: BTreeMap<ListingFault, Vec<&str>> = BTreeMap::new();
        for ((fault, router), _) in self.0.iter().filter(|(_, at)| now.since(**at) < CURRENT_FOR) {
            routers.entry(*fault).or_default().push(router.as_str());
        }
        routers
            .iter()
            .map(|(fault, routers)| finding(*fault, routers))
            .collect()
    }
}

fn finding(fault: ListingFault, routers: &[&str]) -> FindingView {
    let (cause, remedy) = match fault {
        ListingFault::NoFilers => (
            "`s3.filers` is not set",
            "add the filers' HTTP addresses to `s3.filers`",
        ),
        ListingFault::Unreached => (
            "no filer has ever answered",
            "check `s3.filers`, `s3.filers_tls` and the firewalls",
        ),
        ListingFault::Refused => (
            "the filers refuse to list directories",
            "run the filers with directory listings enabled, and without a token for reads",
        ),
        ListingFault::BucketsElsewhere => (
            "the filers have no directory /buckets",
            "check that `s3.filers` names the gateways' filers, and that their `buckets_folder` is /buckets",
        ),
        ListingFault::Unordered => (
            "the filers' metadata store does not sort names by their bytes",
            "convert the store (docs/seaweedfs.md#metadata-store), then restart the routers",
        ),
    };
    let (named, others) = routers.split_at(routers.len().min(NAMED_MAX));
    let others = match others.len() {
        0 => String::new(),
        count => format!(" and {count} more"),
    };
    FindingView {
        code: FindingCode::RouterListings,
        severity: SeverityView::Warning,
        problem: format!(
            "S3 listings through router {}{others} come from the gateways, because {cause}",
            named.join(", ")
        ),
        lost_guarantee:
            "data: such listings can omit objects or be out of order, so `aws s3 sync --delete` can delete \
                         objects that it should keep"
                .to_owned(),
        remedy: remedy.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fault_is_reported_once_for_all_routers_until_they_stop_repeating_it() {
        let (mut routers, start) = (S3Routers::default(), Moment::default());
        for number in 0..100 {
            let report = Report {
                router: RouterId::new(format!("r{number:02}")),
                listing_fault: ListingFault::NoFilers,
            };
            routers.receive(start, report);
        }
        let findings = routers.findings(start.after(REPORT_INTERVAL));
        assert_eq!(findings.len(), 1);
        assert!(findings[0].problem.contains("r00, r01, r02 and 61 more"));
        assert_eq!(routers.findings(start.after(CURRENT_FOR)), []);
    }
}
