//! What a preflight check reports.

use serde::{Serialize, Serializer};

/// The subject of a finding.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Check {
    /// The versions of the API server and the kubelets.
    Version,
    /// Labels, taints, CPU and memory.
    Nodes,
    /// Running pods that the scheduler would preempt to make room.
    Eviction,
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
    pub(crate) const ALL: [Self; 9] = [
        Self::Version,
        Self::Nodes,
        Self::Eviction,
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
            Self::Eviction => "eviction",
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
    /// The install would fail, or harm the site.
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
