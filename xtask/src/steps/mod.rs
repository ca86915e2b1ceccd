//! The stages of the gate other than test suites, cheap ones first.

mod alerts;
mod clippy;
mod deny;
mod dependencies;
mod doctests;
mod file_size;
mod fmt;
mod function_size;
mod fuzz;
mod generated;
mod hygiene;
mod import_cycles;
mod links;
mod purity;
mod rustdoc;
mod scenarios;
mod scripts;
mod simulation;
mod system;

use crate::context::Context;
use crate::level::Level;
use crate::outcome::Outcome;

/// Topic of the steps that run no test.
pub(crate) const STATIC: &str = "static";
/// Topic of the steps that run after all suites.
pub(crate) const SYSTEM: &str = "system";

type Run = fn(&Context) -> anyhow::Result<Outcome>;

/// One check.
#[derive(Debug)]
pub(crate) struct Step {
    pub(crate) name: &'static str,
    pub(crate) about: &'static str,
    pub(crate) level: Level,
    /// Further words that select it.
    pub(crate) topics: &'static [&'static str],
    pub(crate) run: Run,
}

impl Step {
    const fn at(self, level: Level, topics: &'static [&'static str]) -> Self {
        Self { level, topics, ..self }
    }
}

const fn check(name: &'static str, about: &'static str, run: Run) -> Step {
    Step {
        name,
        about,
        level: Level::Check,
        topics: &[STATIC],
        run,
    }
}

const fn on_kubernetes(name: &'static str, about: &'static str, run: Run) -> Step {
    check(name, about, run).at(Level::Verify, &[SYSTEM, "kubernetes"])
}

/// In the order in which they run.
pub(crate) const ALL: &[Step] = &[
    check("fmt", "every file is formatted", fmt::run),
    check(
        "file-size",
        "no file over 800 lines, at most 10 % over 400",
        file_size::run,
    ),
    check(
        "function-size",
        "no function over 70 lines of code without a reason",
        function_size::run,
    )
    .at(Level::Verify, &[STATIC]),
    check(
        "hygiene",
        "no to-do marks, debug prints or unexplained ignored tests",
        hygiene::run,
    ),
    check(
        "purity",
        "model and planner know no clock, chance, map order or IO",
        purity::run,
    ),
    check(
        "dependencies",
        "crates depend only along the arrows of the design",
        dependencies::run,
    ),
    check(
        "import-cycles",
        "no import cycle between the files of deploy and of lab",
        import_cycles::run,
    ),
    check("links", "links between pages lead somewhere", links::run),
    check(
        "scenarios",
        "each test on the lab says what happens to the tier",
        scenarios::run,
    ),
    check("alerts", "alert rules do what their tests say", alerts::run),
    check("scripts", "new Python, shell and JavaScript is lint-free", scripts::run),
    check("deny", "licences, sources and banned crates", deny::run),
    check("clippy", "no warning in any target", clippy::run),
    check("generated", "docs/reference is what the code generates", generated::run),
    check("doctests", "the examples in the documentation run", doctests::run).at(Level::Verify, &[]),
    check("simulation", "seeded faults in virtual time", simulation::run)
        .at(Level::Test, &["mariadb", "redis", "seaweedfs"]),
    check("rustdoc", "the documentation builds without a warning", rustdoc::run).at(Level::Verify, &[STATIC]),
    check("clippy-variants", "no warning behind a feature", clippy::run_variants).at(Level::Verify, &[STATIC]),
    check("fuzz", "a minute of generated input for the Redis parsers", fuzz::run).at(Level::Verify, &["redis"]),
    check("upgrade", "upgrade and rollback under load", system::upgrade).at(Level::Verify, &[SYSTEM]),
    on_kubernetes("k8s-scheduling", "placement and schemas of the manifests", |it| {
        system::kubernetes(it, "scheduling")
    }),
    on_kubernetes("k8s-tier", "MariaDB and faults of machines", |it| {
        system::kubernetes(it, "tier")
    }),
    on_kubernetes("k8s-engines", "Redis and SeaweedFS", |it| {
        system::kubernetes(it, "engines")
    }),
    on_kubernetes("k8s-gitops", "Argo CD and cert-manager", |it| {
        system::kubernetes(it, "gitops")
    }),
    on_kubernetes("k8s-adopt", "adoption under load", |it| system::kubernetes(it, "adopt")),
    on_kubernetes("k8s-restore", "restores of all engines", |it| {
        system::kubernetes(it, "restore")
    }),
    on_kubernetes("k8s-platform", "the whole platform on four machines", |it| {
        system::kubernetes(it, "platform")
    }),
    on_kubernetes("k8s-migration", "adoption beside the platform", |it| {
        system::kubernetes(it, "migration")
    }),
];
