//! Log targets are module paths. A filter that names the path of an earlier release selects the module in its present place.

/// Former paths, and their successors.
const MOVED: [(&str, &str); 16] = [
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
    ("quorate_supervisor::lanes", "quorate_supervisor::mariadb::lanes"),
    ("quorate_supervisor::machine", "quorate_supervisor::mariadb::machine"),
    ("quorate_supervisor::pods", "quorate_supervisor::kubernetes"),
];

pub(super) fn with_current_paths(filter: &str) -> String {
    MOVED.iter().fold(filter.to_owned(), |filter, (former, current)| {
        filter.replace(former, current)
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
}
