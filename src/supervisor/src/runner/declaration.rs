//! Compares the supervisors' configurations. Only a majority changes a declaration, so leaders with different files
//! cannot undo each other.

use quorate_model::cluster::EngineKind;
use quorate_model::{Finding, FindingCode, Severity, SupervisorId};

/// The declaration that more than half of `supervisors` share.
pub(crate) fn majority<T: PartialEq>(declared: impl Iterator<Item = T>, supervisors: usize) -> Option<T> {
    let mut all: Vec<T> = declared.collect();
    let at = all
        .iter()
        .position(|one| all.iter().filter(|other| *other == one).count() * 2 > supervisors)?;
    Some(all.swap_remove(at))
}

/// The finding `config.differs`, if the configuration of any supervisors (`differing`) differs from this one's.
pub(crate) fn config_differs_finding<'a>(
    engine: EngineKind,
    name: &str,
    me: &'a SupervisorId,
    differing: impl Iterator<Item = &'a SupervisorId>,
) -> Option<Finding> {
    let differing: Vec<&str> = differing.map(SupervisorId::as_str).collect();
    let section = match engine {
        EngineKind::Mariadb => "clusters",
        EngineKind::Redis | EngineKind::Seaweedfs | EngineKind::Backup => engine.as_str(),
    };
    (!differing.is_empty()).then(|| Finding {
        code: FindingCode::ConfigDiffers,
        severity: Severity::Warning,
        problem: format!(
            "cluster `{name}` is configured differently for supervisor {me} than for {}",
            differing.join(", ")
        ),
        lost_guarantee: "none: the committed settings stay in force".to_owned(),
        remedy: format!("give all supervisors the same `{section}` and restart them in turn"),
    })
}
