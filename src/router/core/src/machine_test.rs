//! Tests of the epoch state machine.

use proptest::prelude::*;
use quorate_model::mariadb::Endpoint;

use super::*;

fn table(epoch: u64, index: u64, writable: Option<&str>) -> RouteTable {
    RouteTable {
        cluster: "lab".into(),
        epoch: Epoch(epoch),
        index,
        revision: 0,
        writable: writable.map(|node| Endpoint {
            node: node.into(),
            door: format!("{node}:3310"),
        }),
        elected: None,
        standby: Vec::new(),
        lazy_confirmation: false,
        readable: Vec::new(),
    }
}

fn machine() -> EpochMachine {
    EpochMachine::new("r1".into(), "lab".into())
}

fn at(ms: u64) -> Moment {
    Moment::from_micros(ms * 1000)
}

fn confirmations(effects: &[Effect]) -> Vec<Epoch> {
    let confirmed = |effect: &Effect| match effect {
        Effect::Report(report) => Some(report.confirmed),
        Effect::Cut { .. } | Effect::Use(_) | Effect::Persist(_) => None,
    };
    effects.iter().filter_map(confirmed).collect()
}

#[test]
fn a_new_epoch_cuts_before_it_is_used() {
    let mut machine = machine();
    machine.handle(at(0), Event::Table(table(1, 5, Some("m1"))));
    let effects = machine.handle(at(1), Event::Table(table(2, 6, None)));
    assert_eq!(effects[0], Effect::Cut { below: Epoch(2) });
    assert_eq!(effects[1], Effect::Use(table(2, 6, None)));
    assert_eq!(effects[2], Effect::Persist(table(2, 6, None)));
}

#[test]
fn opening_the_epoch_cuts_nothing() {
    let mut machine = machine();
    machine.handle(at(0), Event::Table(table(2, 6, None)));
    let effects = machine.handle(at(1), Event::Table(table(2, 8, Some("m2"))));
    assert_eq!(effects[0], Effect::Use(table(2, 8, Some("m2"))));
    assert!(!effects.iter().any(|effect| matches!(effect, Effect::Cut { .. })));
}

#[test]
fn late_and_foreign_tables_change_nothing() {
    let mut machine = machine();
    machine.handle(at(0), Event::Table(table(3, 9, None)));
    for late in [table(2, 8, Some("m1")), table(3, 9, None), table(3, 8, Some("m1"))] {
        assert_eq!(machine.handle(at(1), Event::Table(late)), []);
    }
    let foreign = RouteTable {
        cluster: "other".into(),
        ..table(9, 9, Some("x"))
    };
    assert_eq!(machine.handle(at(1), Event::Table(foreign)), []);
    assert_eq!(machine.table(), Some(&table(3, 9, None)));
}

#[test]
fn confirms_only_when_both_drained_and_persisted() {
    for drained_first in [true, false] {
        let mut machine = machine();
        let first = machine.handle(at(0), Event::Table(table(4, 9, None)));
        assert_eq!(confirmations(&first), [Epoch::ZERO]);
        let drained = Event::Drained { below: Epoch(4) };
        let persisted = Event::Persisted { epoch: Epoch(4) };
        let (one, two) = if drained_first {
            (drained, persisted)
        } else {
            (persisted, drained)
        };
        assert_eq!(machine.handle(at(1), one), []);
        assert_eq!(confirmations(&machine.handle(at(2), two)), [Epoch(4)]);
    }
}

/// Simultaneous confirmations of ten thousand routers would delay the next table.
#[test]
fn a_router_in_a_large_fleet_confirms_with_its_next_regular_report() {
    let mut machine = machine();
    let mut many = table(4, 9, None);
    many.lazy_confirmation = true;
    machine.handle(at(0), Event::Table(many));
    machine.handle(at(1), Event::Drained { below: Epoch(4) });
    assert_eq!(machine.handle(at(2), Event::Persisted { epoch: Epoch(4) }), []);
    assert_eq!(
        confirmations(&machine.handle(at(2999), Event::Tick(Load::default()))),
        []
    );
    assert_eq!(
        confirmations(&machine.handle(at(3000), Event::Tick(Load::default()))),
        [Epoch(4)]
    );
}

#[test]
fn an_older_drain_does_not_confirm_a_newer_epoch() {
    let mut machine = machine();
    machine.handle(at(0), Event::Table(table(4, 9, None)));
    machine.handle(at(0), Event::Persisted { epoch: Epoch(4) });
    machine.handle(at(1), Event::Table(table(5, 11, None)));
    machine.handle(at(1), Event::Persisted { epoch: Epoch(5) });
    let effects = machine.handle(at(2), Event::Drained { below: Epoch(4) });
    assert_eq!(confirmations(&effects), [Epoch(4)]);
    assert_eq!(machine.confirmed(), Epoch(4));
}

#[test]
fn a_restart_serves_from_disk_and_rejects_older_epochs() {
    let mut machine = machine();
    let effects = machine.handle(at(0), Event::Restored(table(7, 20, Some("m3"))));
    assert_eq!(
        effects[..2],
        [Effect::Cut { below: Epoch(7) }, Effect::Use(table(7, 20, Some("m3")))]
    );
    assert!(!effects.iter().any(|effect| matches!(effect, Effect::Persist(_))));
    assert_eq!(
        confirmations(&machine.handle(at(1), Event::Drained { below: Epoch(7) })),
        [Epoch(7)]
    );
    assert_eq!(machine.handle(at(1), Event::Table(table(6, 99, Some("m1")))), []);
    assert_eq!(machine.epoch(), Epoch(7));
}

#[test]
fn reports_at_once_on_change_and_then_at_the_interval() {
    let mut machine = machine();
    let busy = Load {
        connections: 3,
        held_connections: 1,
    };
    assert_eq!(machine.handle(at(0), Event::Tick(busy)).len(), 1);
    assert_eq!(machine.handle(at(900), Event::Tick(busy)), []);
    let effects = machine.handle(at(1000), Event::Tick(busy));
    let [Effect::Report(report)] = effects.as_slice() else {
        panic!("{effects:?}")
    };
    assert_eq!((report.connections, report.held_connections), (3, 1));
    let effects = machine.handle(at(1001), Event::Table(table(1, 2, None)));
    assert!(matches!(effects.last(), Some(Effect::Report(report)) if report.index == 2));
}

/// An event in the state machine's environment.
#[derive(Debug, Clone)]
enum Step {
    Push(RouteTable),
    Connect,
    Disconnect,
    Written,
    Restart,
    Tick,
}

fn step() -> impl Strategy<Value = Step> {
    let pushed = (0..6_u64, 0..10_u64, any::<bool>());
    prop_oneof![
        4 => pushed.prop_map(|(epoch, index, open)| Step::Push(table(epoch, index, open.then_some("m1")))),
        3 => Just(Step::Connect),
        2 => Just(Step::Disconnect),
        2 => Just(Step::Written),
        1 => Just(Step::Restart),
        1 => Just(Step::Tick),
    ]
}

/// A state machine with a simulated disk and connections, driven as by the real driver.
struct Harness {
    machine: EpochMachine,
    now: u64,
    floor: Epoch,
    open: Vec<Epoch>,
    unwritten: Option<RouteTable>,
    disk: Option<RouteTable>,
    highest_confirmed: Epoch,
}

impl Harness {
    fn event(&mut self, event: Event) {
        self.now += 10;
        let before = self.machine.epoch();
        for effect in self.machine.handle(at(self.now), event) {
            match effect {
                Effect::Cut { below } => self.floor = below,
                Effect::Use(table) => assert!(table.epoch >= before && self.floor >= table.epoch),
                Effect::Persist(table) => self.unwritten = Some(table),
                Effect::Report(report) => self.check_confirmation(report.confirmed),
            }
        }
    }

    /// Checks that a confirmation is true now, and that earlier ones stay true across restarts.
    fn check_confirmation(&mut self, confirmed: Epoch) {
        assert!(self.open.iter().all(|epoch| *epoch >= confirmed));
        assert!(confirmed <= self.disk.as_ref().map_or(Epoch::ZERO, |table| table.epoch));
        self.highest_confirmed = self.highest_confirmed.max(confirmed);
    }

    fn step(&mut self, step: Step) {
        match step {
            Step::Push(table) => self.event(Event::Table(table)),
            Step::Connect => {
                let open = self.machine.table().is_some_and(|table| table.writable.is_some());
                if open && self.machine.epoch() >= self.floor {
                    assert!(
                        self.machine.epoch() >= self.highest_confirmed,
                        "an ended epoch is entered again"
                    );
                    self.open.push(self.machine.epoch());
                }
            }
            Step::Disconnect => drop(self.open.pop()),
            Step::Written => {
                if let Some(table) = self.unwritten.take() {
                    let epoch = table.epoch;
                    self.disk = Some(table);
                    self.event(Event::Persisted { epoch });
                }
            }
            Step::Restart => {
                self.machine = machine();
                (self.floor, self.unwritten) = (Epoch::ZERO, None);
                self.open.clear();
                if let Some(table) = self.disk.clone() {
                    self.event(Event::Restored(table));
                }
            }
            Step::Tick => self.event(Event::Tick(Load::default())),
        }
        if self.open.iter().all(|epoch| *epoch >= self.floor) {
            self.event(Event::Drained { below: self.floor });
        }
    }
}

proptest! {
    #[test]
    fn a_confirmation_holds_over_any_history(steps in prop::collection::vec(step(), 1..60)) {
        let mut harness = Harness {
            machine: machine(),
            now: 0,
            floor: Epoch::ZERO,
            open: Vec::new(),
            unwritten: None,
            disk: None,
            highest_confirmed: Epoch::ZERO,
        };
        for step in steps {
            harness.step(step);
        }
    }
}
