//! Checks when a marker counts as found, and which event groups are ambiguous.

use proptest::prelude::*;

use super::*;
use crate::recover::binlog::tally::TableInfo;

const OURS: Marker = Marker::new(7);

fn event(kind: u8, body: &[u8]) -> Vec<u8> {
    let mut bytes = vec![0; 19];
    bytes[4] = kind;
    bytes.extend_from_slice(body);
    bytes
}

fn gtid(seq: u64, flags: u8) -> Vec<u8> {
    event(162, &[&seq.to_le_bytes()[..], &0_u32.to_le_bytes(), &[flags]].concat())
}

fn annotation(marker: Option<Marker>, text: &str) -> Vec<u8> {
    let prefix = marker.map_or_else(Vec::new, |marker| marker.prefix().to_vec());
    event(160, &[&prefix[..], text.as_bytes()].concat())
}

fn table(id: u8, name: &str) -> Vec<u8> {
    let len = u8::try_from(name.len()).unwrap();
    let head = [id, 0, 0, 0, 0, 0, 1, 0, 1, b's', 0, len];
    event(19, &[&head[..], name.as_bytes(), &[0, 1, 3, 0, 0]].concat())
}

/// One INT in one row; the statement ends.
fn row(id: u8) -> Vec<u8> {
    event(23, &[id, 0, 0, 0, 0, 0, 1, 0, 1, 1, 0, 9, 0, 0, 0])
}

fn commit() -> Vec<u8> {
    event(16, &[0; 8])
}

fn search(events: &[Vec<u8>]) -> BinlogSearch {
    let mut search = BinlogSearch::new([(OURS, 10)]);
    for event in events {
        search.process_event(event, false).unwrap();
    }
    search
}

fn ours(seq: u64) -> [Vec<u8>; 5] {
    [
        gtid(seq, 4),
        annotation(Some(OURS), "INSERT INTO t VALUES (9)"),
        table(1, "t"),
        row(1),
        commit(),
    ]
}

#[test]
fn a_marker_counts_above_the_position_and_once_it_is_committed() {
    let found = search(&ours(11));
    let found = found.found(OURS).unwrap();
    assert!(found.seq == 11 && found.transactional && matches!(found.logged, Some(LoggedAs::Rows(_))));
    assert_eq!(search(&ours(10)).found(OURS), None);
    let [gtid_, text, map, row_, commit_] = ours(11);
    // Cut off by a crash, the next group follows.
    let torn = [gtid_, text, map, row_, gtid(12, 4), commit_];
    assert_eq!(search(&torn).found(OURS), None);
    let rolled_back = [
        ours(11)[..4].to_vec(),
        vec![event(2, &[&[0; 13][..], &[0], b"ROLLBACK"].concat())],
    ]
    .concat();
    assert!(!search(&rolled_back).found(OURS).unwrap().transactional);
}

#[test]
fn unattributable_rows_are_ambiguous() {
    let ambiguity =
        |events: &[Vec<u8>], table: &[u8]| search(events).ambiguity_between(10, 100, TargetTable::named(table));
    let inner = annotation(None, "INSERT INTO log VALUES (NEW.v)");
    let hidden = [
        gtid(11, 4),
        inner.clone(),
        table(1, "log"),
        table(2, "T"),
        row(1),
        commit(),
    ];
    assert!(ambiguity(&hidden, b"t").is_some_and(|why| why.contains("trigger")));
    assert_eq!(ambiguity(&hidden, b"other"), None);
    assert!(search(&hidden).ambiguity_between(10, 100, TargetTable::ANY).is_some());
    assert_eq!(search(&hidden).ambiguity_between(11, 100, TargetTable::ANY), None);
    assert_eq!(search(&hidden).ambiguity_between(10, 11, TargetTable::ANY), None);
    // With only one table, the statement cannot be hiding a caller.
    assert_eq!(
        ambiguity(&[gtid(11, 4), inner, table(1, "t"), row(1), commit()], b"t"),
        None
    );
    // The group has another session's marker.
    let signed = annotation(Some(Marker::new(8)), "UPDATE u SET v = 1");
    let theirs = [&hidden[..5], &[signed, table(3, "u"), row(3), commit()]].concat();
    assert_eq!(ambiguity(&theirs, b"t"), None);
    let bare = [gtid(11, 4), table(1, "t"), row(1), commit()];
    assert!(ambiguity(&bare, b"t").is_some_and(|why| why.contains("annotate")));
    assert_eq!(ambiguity(&bare, b"u"), None);
    assert!(ambiguity(&[gtid(11, 4), event(165, &[])], b"u").is_some());
}

#[test]
fn no_proof_is_given_beyond_the_limit_of_remembered_ambiguities() {
    let bare = |seq| [gtid(seq, 4), table(1, "t"), row(1), commit()];
    let events: Vec<_> = (11..1100).flat_map(bare).collect();
    let search = search(&events);
    assert!(search.ambiguity_between(10, 2000, TargetTable::named(b"u")).is_some());
    assert_eq!(search.ambiguity_between(10, 500, TargetTable::named(b"u")), None);
}

proptest! {
    #[test]
    fn no_event_panics(events in prop::collection::vec((0_u8..180, prop::collection::vec(any::<u8>(), 0..80)), 0..40)) {
        let mut search = BinlogSearch::new([(OURS, 0)]);
        for (kind, body) in events {
            let _ = search.process_event(&event(kind, &body), false);
        }
    }

    #[test]
    fn no_text_panics(text in "[ -~]{0,60}") {
        let text = [&OURS.prefix()[..], text.as_bytes()].concat();
        let mut search = BinlogSearch::new([(OURS, 0)]);
        for event in [gtid(1, 4), event(160, &text), table(1, "t"), row(1), commit()] {
            search.process_event(&event, false).unwrap();
        }
        if let Some(LoggedAs::Rows(tally)) = &search.found(OURS).unwrap().logged {
            let _ = tally.result(false, &TableInfo::default());
        }
    }
}
