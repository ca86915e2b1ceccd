//! Finds what would block an install, by comparing the manifests with the cluster's objects.
//!
//! The capacity checks test necessary conditions only. They do not predict the scheduler's choices.

mod capacity;
mod dependencies;
mod dns;
mod gpu;
mod images;
mod site;
mod storage;
#[cfg(test)]
mod tests;
mod workload;

use serde::{Serialize, Serializer};
use serde_json::Value;

pub(crate) use self::site::Site;
use self::workload::Workload;
use crate::kubernetes::inspect::{is_workload, items, kind, name, namespace, reference};

/// The resources that [`Site::present`] must list, in all namespaces.
pub(crate) const RESOURCES: &str = "namespaces,nodes,pods,daemonsets,storageclasses,persistentvolumes,persistentvolumeclaims,runtimeclasses,ingressclasses,apiservices";
const OLDEST_VERSION: (u32, u32) = (1, 28);

/// The subject of a finding.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Check {
    /// The versions of the API server and the kubelets.
    Version,
    /// Labels, taints, CPU and memory.
    Nodes,
    /// Storage classes, volumes and claims.
    Storage,
    /// Images on the nodes.
    Images,
    /// Extended resources and RuntimeClasses.
    Gpu,
    /// Cluster DNS.
    Dns,
    /// APIs, ingress classes and Secrets that the site provides.
    Dependencies,
    /// The API server's dry run of every object.
    Admission,
}

impl Check {
    /// All checks, in report order.
    pub(crate) const ALL: [Self; 8] = [
        Self::Version,
        Self::Nodes,
        Self::Storage,
        Self::Images,
        Self::Gpu,
        Self::Dns,
        Self::Dependencies,
        Self::Admission,
    ];

    /// The name in reports and on the command line.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Version => "version",
            Self::Nodes => "nodes",
            Self::Storage => "storage",
            Self::Images => "images",
            Self::Gpu => "gpu",
            Self::Dns => "dns",
            Self::Dependencies => "dependencies",
            Self::Admission => "admission",
        }
    }

    /// A finding that stops the install.
    pub(crate) fn blocker(self, problem: impl Into<String>, remedy: impl Into<String>) -> Finding {
        Finding {
            check: self,
            severity: Severity::Blocker,
            problem: problem.into(),
            remedy: remedy.into(),
        }
    }

    /// A finding that lets the install proceed.
    pub(crate) fn warning(self, problem: impl Into<String>, remedy: impl Into<String>) -> Finding {
        Finding {
            severity: Severity::Warning,
            ..self.blocker(problem, remedy)
        }
    }
}

impl Serialize for Check {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

/// The effect of a finding.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Severity {
    /// The install can proceed.
    Warning,
    /// The install would fail.
    Blocker,
}

/// One problem with the site.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct Finding {
    /// The check that found it.
    pub check: Check,
    /// Whether it stops the install.
    pub severity: Severity,
    /// What is wrong.
    pub problem: String,
    /// The next step.
    pub remedy: String,
}

impl Finding {
    /// Whether it stops the install.
    pub(crate) fn blocks(&self) -> bool {
        self.severity == Severity::Blocker
    }
}

impl<'a> Site<'a> {
    /// Runs all checks.
    pub(crate) fn findings(self) -> Vec<Finding> {
        let workloads = self.wanted.iter().filter(|it| is_workload(it));
        let workloads: Vec<_> = workloads.map(|it| Workload::new(self, it)).collect();
        let mut findings = self.versions(&workloads);
        findings.extend(capacity::check(self, &workloads));
        findings.extend(storage::check(self, &workloads));
        findings.extend(images::check(&workloads));
        findings.extend(dns::check(self));
        findings.extend(gpu::check(self, &workloads));
        findings.extend(dependencies::check(self));
        findings.sort_by_key(|it| it.check);
        findings.dedup();
        findings
    }

    /// The form in which the API server can try out an object before anything is installed; none if its API is missing.
    pub(crate) fn for_dry_run(self, object: &Value) -> Option<Value> {
        let (mut object, within) = (object.clone(), namespace(object));
        if self.wants("Namespace", within) && self.get("Namespace", within).is_none() {
            // Every cluster has this namespace, and runs nothing in it.
            object["metadata"]["namespace"] = "kube-public".into();
        }
        dependencies::api(self, &object).is_none().then_some(object)
    }

    fn all(self, of_kind: &'static str) -> impl Iterator<Item = &'a Value> {
        self.present.iter().filter(move |it| kind(it) == of_kind)
    }

    fn get(self, of_kind: &'static str, named: &str) -> Option<&'a Value> {
        self.all(of_kind).find(|it| name(it) == named)
    }

    fn wants(self, of_kind: &str, named: &str) -> bool {
        self.wanted.iter().any(|it| kind(it) == of_kind && name(it) == named)
    }

    fn versions(self, workloads: &[Workload<'_>]) -> Vec<Finding> {
        let native_sidecar = workloads.iter().find(|it| {
            let containers = items(&it.pod["initContainers"]);
            containers
                .iter()
                .any(|container| container["restartPolicy"] == "Always")
        });
        let kubelets = self.all("Node").filter_map(|node| {
            let version = node["status"]["nodeInfo"]["kubeletVersion"].as_str()?;
            (!version.is_empty() && version != self.version).then(|| (reference(node), version))
        });
        let check = |(component, version): (String, &str)| {
            let runs = format!("{component} runs Kubernetes {version}");
            let remedy = "use Kubernetes 1.28 or later";
            match parse_version(version) {
                None => Some(Check::Version.warning(format!("{runs}, which is not a known version format"), remedy)),
                Some(parsed) if parsed < OLDEST_VERSION => Some(Check::Version.blocker(runs, remedy)),
                Some(OLDEST_VERSION) => native_sidecar.map(|workload| {
                    Check::Version.blocker(
                        format!("{runs}, but the native sidecar of {workload} needs 1.29"),
                        "set `sidecar: classic` in quorate.yaml",
                    )
                }),
                Some(_) => None,
            }
        };
        let server = [("the API server".to_owned(), self.version)];
        server.into_iter().chain(kubelets).filter_map(check).collect()
    }
}

fn parse_version(version: &str) -> Option<(u32, u32)> {
    let mut numbers = version.trim_start_matches('v').split(|it: char| !it.is_ascii_digit());
    Some((numbers.next()?.parse().ok()?, numbers.next()?.parse().ok()?))
}

fn names(objects: &[&Value]) -> String {
    Vec::from_iter(objects.iter().map(|it| name(it))).join(", ")
}
