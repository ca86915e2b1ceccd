//! Log targets are module paths. A filter that names the path of an earlier release selects the module in its present place.

/// Former paths, and their successors. The entries apply in order, so one can rename a module inside an earlier entry's successor.
const MOVED: &[(&str, &str)] = &[
    ("quorate::cli", "quorate_cli"),
    ("quorate::lab", "quorate_lab"),
    ("quorate_agent::adopt", "quorate_agent::mariadb::adopt"),
    ("quorate_agent::config", "quorate_agent::mariadb::config"),
    ("quorate_agent::prepare", "quorate_agent::mariadb::prepare"),
    ("quorate_agent::run", "quorate_agent::mariadb::run"),
    ("quorate_agent::shell", "quorate_agent::mariadb::shell"),
    ("quorate_agent::tuning", "quorate_agent::mariadb::tuning"),
    ("quorate_router::core", "quorate_router_core"),
    ("quorate_router::mysql", "quorate_router_mysql"),
    ("quorate_router::redis", "quorate_router_redis"),
    ("quorate_router::s3", "quorate_router_s3"),
    ("quorate_supervisor::core", "quorate_supervisor::mariadb::core"),
    ("quorate_supervisor::lanes", "quorate_supervisor::mariadb::controllers"),
    ("quorate_supervisor::machine", "quorate_supervisor::mariadb::machine"),
    ("quorate_supervisor::pods", "quorate_supervisor::kubernetes"),
    ("quorate_agent::host::memory", "quorate_agent::host::durable_store"),
    ("quorate_agent::mariadb::door", "quorate_agent::mariadb::proxy"),
    (
        "quorate_agent::mariadb::server::behind",
        "quorate_agent::mariadb::server::applier_lag",
    ),
    (
        "quorate_agent::mariadb::server::crowd",
        "quorate_agent::mariadb::server::connection_exhaustion",
    ),
    (
        "quorate_agent::mariadb::server::life",
        "quorate_agent::mariadb::server::lifecycle",
    ),
    (
        "quorate_agent::mariadb::server::room",
        "quorate_agent::mariadb::server::disk_wait",
    ),
    ("quorate_raft::understood", "quorate_raft::compatibility"),
    ("quorate_router_redis::line", "quorate_router_redis::backend_connection"),
    (
        "quorate_supervisor::mariadb::lanes",
        "quorate_supervisor::mariadb::controllers",
    ),
];

pub(super) fn with_current_paths(filter: &str) -> String {
    Vec::from_iter(filter.split(',').map(translate)).join(",")
}

/// Translates the target at the start of one directive.
fn translate(directive: &str) -> String {
    MOVED.iter().fold(directive.to_owned(), |directive, (former, current)| {
        let rest = directive.strip_prefix(former);
        match rest.filter(|rest| !rest.starts_with(|it: char| it.is_alphanumeric() || it == '_')) {
            Some(rest) => format!("{current}{rest}"),
            None => directive,
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn former_paths_are_translated_and_current_ones_stay() {
        let current = "info,quorate_router_s3::race=debug,quorate_agent::mariadb::shell=off,quorate_router=warn";
        let former = "info,quorate_router::s3::race=debug,quorate_agent::shell=off,quorate_router=warn";
        assert_eq!(with_current_paths(former), current);
        assert_eq!(with_current_paths(current), current);
    }

    #[test]
    fn a_module_that_moved_twice_is_found() {
        for (former, current) in [
            ("quorate_supervisor::lanes", "quorate_supervisor::mariadb::controllers"),
            (
                "quorate_router::redis::line::task=debug",
                "quorate_router_redis::backend_connection::task=debug",
            ),
            (
                "quorate_agent::mariadb::door[span]=off",
                "quorate_agent::mariadb::proxy[span]=off",
            ),
        ] {
            assert_eq!(with_current_paths(former), current);
        }
    }

    #[test]
    fn only_whole_segments_of_a_target_match() {
        for filter in [
            "quorate::client=debug",
            "quorate_agent::run_more",
            "other_quorate::cli",
            "[span{a=quorate::cli}]",
        ] {
            assert_eq!(with_current_paths(filter), filter);
        }
        for (_, current) in MOVED {
            assert_eq!(with_current_paths(current), *current);
        }
    }
}
