//! The problems of inference, and their text.

use std::collections::BTreeSet;

use quorate_api::rest::{FindingView, Health, InferencePod, InferencePodState, SeverityView};
use quorate_model::{FindingCode, RouterId};

/// Ordered from worst to least bad.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Problem {
    NoPod,
    ModelUnavailable(String),
    ModelFailing(String),
    NoRouter,
    RouterIsolated(RouterId),
    PodDown(String),
    PodFailing { pod: String, model: String },
    ModelMissing { pod: String, model: String },
    RegistryDown,
    SyncerDown(String),
}

/// Worst first. `pods` is the combination of the routers' `reports`.
pub(super) fn problems(pods: &[InferencePod], reports: &[(&RouterId, &[InferencePod])]) -> Vec<Problem> {
    let all_down = |pods: &[InferencePod]| pods.iter().all(|pod| pod.state == InferencePodState::Down);
    let mut found = BTreeSet::new();
    if reports.is_empty() {
        found.insert(Problem::NoRouter);
    } else if all_down(pods) {
        found.insert(Problem::NoPod);
    } else {
        let isolated = reports.iter().filter(|(_, pods)| all_down(pods));
        found.extend(isolated.map(|(router, _)| Problem::RouterIsolated((*router).clone())));
    }
    let is_served = |model: &str| pods.iter().any(|pod| matches!(pod.models.get(model), Some(Some(_))));
    let works = |pod: &InferencePod, model: &str| {
        matches!(pod.models.get(model), Some(Some(_))) && !pod.failing.contains(model)
    };
    for pod in pods {
        let name = || pod.name.clone();
        found.extend(pod.failing.iter().cloned().map(|model| {
            if pods.iter().any(|other| works(other, &model)) {
                Problem::PodFailing { pod: name(), model }
            } else {
                Problem::ModelFailing(model)
            }
        }));
        match pod.state {
            InferencePodState::Down => found.extend([Problem::PodDown(name())]),
            InferencePodState::Draining => {}
            InferencePodState::Serving => {
                let missing = pod
                    .models
                    .iter()
                    .filter(|(_, version)| version.is_none())
                    .map(|(model, _)| model.clone());
                found.extend(missing.map(|model| {
                    if is_served(&model) {
                        Problem::ModelMissing { pod: name(), model }
                    } else {
                        Problem::ModelUnavailable(model)
                    }
                }));
                found.extend((pod.pool.is_some() && pod.registry_up.is_none()).then(|| Problem::SyncerDown(name())));
            }
        }
    }
    found.extend((pods.iter().filter_map(|pod| pod.registry_up).max() == Some(false)).then_some(Problem::RegistryDown));
    found.into_iter().collect()
}

pub(super) fn summary(worst: Option<&Problem>) -> String {
    worst.map_or_else(
        || "all models are served".to_owned(),
        |problem| problem.finding().problem,
    )
}

impl Problem {
    pub(super) const fn health(&self) -> Health {
        match self {
            Self::NoPod | Self::ModelUnavailable(_) | Self::ModelFailing(_) => Health::Unavailable,
            Self::NoRouter | Self::RouterIsolated(_) => Health::Critical,
            Self::PodDown(_)
            | Self::PodFailing { .. }
            | Self::ModelMissing { .. }
            | Self::RegistryDown
            | Self::SyncerDown(_) => Health::Degraded,
        }
    }

    pub(super) fn finding(&self) -> FindingView {
        let (runbook, status) = (
            "see runbooks/inference-failing.md",
            "see `quorate model status` and Triton's log",
        );
        let (code, problem, remedy) = match self {
            Self::NoPod => (
                FindingCode::InferenceUnavailable,
                "no Triton server responds".to_owned(),
                runbook,
            ),
            Self::ModelUnavailable(model) => (
                FindingCode::InferenceModelUnavailable,
                format!("no pod serves model {model}"),
                status,
            ),
            Self::ModelFailing(model) => (
                FindingCode::InferenceModelFailing,
                format!("model {model} fails on every pod"),
                status,
            ),
            Self::PodFailing { pod, model } => (
                FindingCode::InferencePodFailing,
                format!("model {model} fails or hangs on Triton {pod}, so its calls go elsewhere"),
                runbook,
            ),
            Self::NoRouter => (
                FindingCode::InferenceUnobserved,
                "no router of the inference route reports".to_owned(),
                "check the routers. If the route was removed, this ends after 15 minutes",
            ),
            Self::RouterIsolated(router) => (
                FindingCode::InferenceRouterIsolated,
                format!("router {router} reaches no Triton server"),
                "check the network and DNS of its machine",
            ),
            Self::PodDown(pod) => (FindingCode::InferencePodDown, format!("Triton {pod} is down"), runbook),
            Self::ModelMissing { pod, model } => (
                FindingCode::InferenceModelMissing,
                format!("Triton {pod} does not serve model {model}"),
                status,
            ),
            Self::RegistryDown => (
                FindingCode::InferenceRegistryDown,
                "no syncer reaches the model registry".to_owned(),
                "see the logs of the registry and the syncers",
            ),
            Self::SyncerDown(pod) => (
                FindingCode::InferenceSyncerDown,
                format!("the syncer of Triton {pod} does not respond"),
                "see its log, and restart it",
            ),
        };
        let (severity, impact) = match self.health() {
            Health::Unavailable | Health::Critical => (SeverityView::Critical, "availability: inference calls fail"),
            Health::Degraded | Health::Healthy => (
                SeverityView::Warning,
                "availability: the next failure may stop inference",
            ),
        };
        FindingView {
            code,
            severity,
            problem,
            lost_guarantee: impact.to_owned(),
            remedy: remedy.to_owned(),
        }
    }
}
