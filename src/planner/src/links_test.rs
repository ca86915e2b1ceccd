//! Tests of the link detector, on hosts that report twice a second.

use super::*;

const HOSTS: [&str; 4] = ["a", "b", "c", "d"];
const TICK: Duration = Duration::from_millis(500);
const SENT: u8 = 40;

#[derive(Default)]
struct Site {
    detector: LinkDetector,
    now: Moment,
    latest: BTreeMap<&'static str, (HostProbe, Moment)>,
    silent: Vec<&'static str>,
    old_agents: Vec<&'static str>,
}

impl Site {
    fn settled() -> Self {
        let mut site = Self::default();
        assert_eq!(site.run(10, no_loss), []);
        site
    }

    /// Runs with the given number of lost attempts from one host to another. Returns every fault seen meanwhile.
    fn run(&mut self, seconds: u32, lost: impl Fn(&str, &str) -> u8) -> Vec<LinkFault> {
        let mut seen = BTreeSet::new();
        for _ in 0..seconds * 2 {
            self.now = self.now.after(TICK);
            for host in HOSTS.into_iter().filter(|it| !self.silent.contains(it)) {
                let peers = HOSTS
                    .into_iter()
                    .filter(|it| *it != host && !self.old_agents.contains(&host));
                let link = |peer: &str| LinkProbe {
                    peer: peer.to_owned(),
                    sent: SENT,
                    lost: lost(host, peer),
                };
                let probe = HostProbe {
                    links: peers.map(link).collect(),
                    ..HostProbe::default()
                };
                self.latest.insert(host, (probe, self.now));
            }
            let reports: Vec<_> = self
                .latest
                .iter()
                .map(|(host, (probe, at))| (*host, probe, *at))
                .collect();
            self.detector.observe(&reports, self.now);
            seen.extend(self.detector.faults());
        }
        seen.into_iter().collect()
    }
}

fn no_loss(_: &str, _: &str) -> u8 {
    0
}

fn lossy_a(from: &str, to: &str) -> u8 {
    if from == "a" || to == "a" { SENT / 5 } else { 0 }
}

fn a_cannot_reach_b(from: &str, to: &str) -> u8 {
    if (from, to) == ("a", "b") { SENT } else { 0 }
}

fn nothing_reaches_a(_: &str, to: &str) -> u8 {
    if to == "a" { SENT } else { 0 }
}

fn host(name: &str) -> LinkFault {
    LinkFault::Host(name.to_owned())
}

fn pair(a: &str, b: &str) -> LinkFault {
    LinkFault::Pair(a.to_owned(), b.to_owned())
}

#[test]
fn a_lossy_host_is_confirmed_and_cleared_after_a_few_seconds() {
    let mut site = Site::settled();
    assert_eq!(site.run(2, lossy_a), []);
    assert_eq!(site.run(1, lossy_a), [host("a")]);
    site.run(2, no_loss);
    assert_eq!(site.detector.faults(), [host("a")]);
    site.run(1, no_loss);
    assert_eq!(site.detector.faults(), []);
}

#[test]
fn a_link_that_is_broken_one_way_is_a_pair() {
    assert_eq!(Site::settled().run(10, a_cannot_reach_b), [pair("a", "b")]);
}

#[test]
fn a_host_whose_links_fail_and_recover_moments_apart_is_never_a_pair() {
    let mut site = Site::settled();
    assert_eq!(site.run(1, a_cannot_reach_b), []);
    assert_eq!(site.run(5, lossy_a), [host("a")]);
    assert_eq!(site.run(2, a_cannot_reach_b), [host("a")]);
    assert_eq!(site.run(10, no_loss), [host("a")]);
    assert_eq!(site.detector.faults(), []);
}

#[test]
fn a_host_with_one_link_left_broken_becomes_a_pair() {
    let mut site = Site::settled();
    site.run(5, lossy_a);
    site.run(5, a_cannot_reach_b);
    assert_eq!(site.detector.faults(), [pair("a", "b")]);
}

#[test]
fn loss_everywhere_has_no_culprit() {
    let everyone = LinkFault::Widespread(HOSTS.map(str::to_owned).into());
    assert_eq!(Site::settled().run(10, |_, _| SENT / 5), [everyone]);
}

#[test]
fn a_few_lost_attempts_are_no_fault() {
    assert_eq!(Site::settled().run(60, |_, _| 2), []);
}

#[test]
fn a_host_that_dies_and_returns_is_no_fault() {
    for seconds_down in [3, 5, 60] {
        let mut site = Site::settled();
        site.silent.push("a");
        assert_eq!(site.run(seconds_down, nothing_reaches_a), []);
        site.silent.clear();
        // The peers' probes still count the attempts from its absence.
        assert_eq!(site.run(5, nothing_reaches_a), []);
        assert_eq!(site.run(10, no_loss), []);
    }
}

#[test]
fn a_host_that_dies_does_not_turn_a_pair_into_a_host_fault() {
    let mut site = Site::settled();
    site.run(1, a_cannot_reach_b);
    site.silent.push("c");
    let lost = |from: &str, to: &str| if to == "c" { SENT } else { a_cannot_reach_b(from, to) };
    assert_eq!(site.run(10, lost), [pair("a", "b")]);
}

#[test]
fn a_fault_ends_when_its_host_dies() {
    let mut site = Site::settled();
    site.run(5, lossy_a);
    site.silent.push("a");
    site.run(4, nothing_reaches_a);
    assert_eq!(site.detector.faults(), []);
}

#[test]
fn a_host_with_an_old_agent_is_not_judged() {
    let mut site = Site::default();
    site.old_agents.push("a");
    assert_eq!(site.run(60, nothing_reaches_a), []);
}

#[test]
fn overloaded_agents_that_report_rarely_cause_no_fault() {
    let mut site = Site::settled();
    for _ in 0..10 {
        site.silent = HOSTS.into();
        assert_eq!(site.run(4, no_loss), []);
        site.silent.clear();
        assert_eq!(site.run(1, |_, _| SENT), []);
    }
}

#[test]
fn a_fault_separates_only_the_hosts_whose_traffic_it_loses() {
    assert!(host("a").separates("b", "a") && !host("a").separates("b", "c") && !host("a").separates("a", "a"));
    assert!(pair("a", "b").separates("b", "a") && !pair("a", "b").separates("a", "c"));
    assert!(pair("a", "b").affects("b") && !host("a").affects("b"));
}

#[test]
fn a_silent_host_is_one_end_of_a_broken_link_only_if_a_third_host_reaches_it() {
    for (lost_by_third, expected) in [(0, vec![LinkFault::Pair("a".into(), "b".into())]), (8, vec![])] {
        let probe = |links: [(&str, u8); 2]| {
            HostProbe::of_links(&links.map(|(peer, lost)| LinkProbe {
                peer: peer.to_owned(),
                sent: 8,
                lost,
            }))
        };
        let (of_a, of_c) = (probe([("b", 8), ("c", 0)]), probe([("a", 0), ("b", lost_by_third)]));
        let mut detector = LinkDetector::default();
        for second in 0..20 {
            let now = Moment::ZERO.after(Duration::from_secs(second));
            detector.observe(&[("a", &of_a, now), ("c", &of_c, now)], now);
        }
        assert_eq!(detector.faults(), expected);
    }
}
