//! Finds a host in the status, for the commands that take one.

use quorate_api::rest::{HostView, StatusView};
use quorate_output::{Exit, Problem};

pub(super) fn find_host<'a>(status: &'a StatusView, name: &str) -> Result<&'a HostView, Problem> {
    let Some(site) = &status.site else {
        let remedy = "use a token for all clusters and no `--cluster`. The supervisors must be 0.4.0 or later";
        return Err(Problem::new("the status has no hosts", remedy).exiting(Exit::Refused));
    };
    site.host(name).ok_or_else(|| {
        let names = Vec::from_iter(site.hosts.iter().map(|it| it.name.as_str()));
        Problem::usage(
            format!("there is no host `{name}`"),
            format!("use one of {}", names.join(", ")),
        )
    })
}
