//! Renders the scenario report as Markdown.

use std::fmt::Write as _;

use super::find::Scenario;
use crate::suites::TestResult;

/// Each section's title and the directory of its tests. The last section takes the remaining scenarios.
const SECTIONS: [(&str, &str); 11] = [
    ("The whole tier", "chaos-tests/tests/lab"),
    ("One node: a server under its agent", "src/agent"),
    ("One server: MariaDB", "adapters/mariadb"),
    ("The supervisors", "raft"),
    ("Applications, through the router", "chaos-tests/tests/router"),
    ("Redis Cluster: slot healing", "chaos-tests/tests/healing"),
    (
        "Redis Cluster: in the lab, through the router",
        "chaos-tests/tests/redis",
    ),
    ("SeaweedFS: copies of volumes", "chaos-tests/tests/volumes"),
    ("SeaweedFS: in the lab, through the router", "chaos-tests/tests/s3"),
    (
        "On Kubernetes: the results are in `kubernetes.json`",
        "chaos-tests/kubernetes",
    ),
    ("Everything else", ""),
];

const HEAD: &str = "# Scenarios\n\n\
What can happen to the tier, the test that shows it, and how that test ended in this run. To run one: `make verify TEST=NAME`.\n";

pub(super) fn render(scenarios: &[Scenario], results: &[&TestResult]) -> String {
    let mut page = HEAD.to_owned();
    let mut rest: Vec<&Scenario> = scenarios.iter().collect();
    for (title, folder) in SECTIONS {
        let (here, other): (Vec<_>, Vec<_>) = rest.into_iter().partition(|it| it.file.starts_with(folder));
        rest = other;
        if !here.is_empty() {
            let _ = write!(
                page,
                "\n## {title}\n\n| What happens | Test | Result |\n|---|---|---|\n"
            );
        }
        for Scenario {
            description,
            test,
            file,
        } in here
        {
            let result = results.iter().find(|result| is_of(result, test, file));
            let word = result.map_or("not run", |result| result.ending.word());
            let _ = writeln!(page, "| {} | `{test}` | {word} |", description.replace('|', "\\|"));
        }
    }
    page
}

/// Tests that share a lab get a prefix at run time. Names are unique only within one program.
fn is_of(result: &TestResult, test: &str, file: &str) -> bool {
    let target = result.binary.rsplit("::").next().unwrap_or_default();
    let unprefixed = result.name.split_once("::").map(|(_, name)| name);
    file.contains(&format!("tests/{target}")) && (result.name == test || unprefixed == Some(test))
}

#[cfg(test)]
mod unit {
    use std::time::Duration;

    use super::*;
    use crate::suites::TestStatus;

    #[test]
    fn only_a_test_that_ran_has_a_result() {
        let scenario = |target: &str| Scenario {
            description: format!("A server | of {target}"),
            test: "killed".to_owned(),
            file: format!("chaos-tests/tests/{target}/failover.rs"),
        };
        let ran = TestResult {
            binary: "quorate-chaos::redis".to_owned(),
            name: "faults::killed".to_owned(),
            ending: TestStatus::Passed,
            took: Duration::ZERO,
        };
        let page = render(&[scenario("redis"), scenario("s3")], &[&ran]);
        assert!(page.contains("| A server \\| of redis | `killed` | passed |"), "{page}");
        assert!(page.contains("| A server \\| of s3 | `killed` | not run |"), "{page}");
    }
}
