//! The path from a real server's binlog files through a folder repository to a replayable binlog, without the network.

use std::io::Write as _;
use std::os::unix::fs::FileExt as _;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use quorate_mariadb::active_binlog::Position;
use quorate_mariadb::archive::{Cursor, EpochGap, GtidPosition, Next, oldest_unarchived};
use quorate_mariadb::parse::event::MAGIC;
use quorate_model::UnixMillis;
use quorate_model::mariadb::{Gtid, GtidSet};
use quorate_testkit::{Mariadb, program, scratch};
use tempfile::TempDir;

use super::base::Details;
use super::segment::locate;
use super::store::{Head, Store};
use super::{BASE_FILE, Chain, ChangeKind, Filter, Point, Target, find, plan};
use crate::prune::{Retention, prune};
use crate::repository::{Kind, Repository, RepositoryConfig};
use crate::{Progress, Result};

/// The tests set the server's clock, in milliseconds from this time.
const ORIGIN_MS: u64 = 1_700_000_000_000;
const SETUP: &str = "CREATE DATABASE app; CREATE TABLE app.t (id INT PRIMARY KEY); CREATE DATABASE quorate; \
    CREATE TABLE quorate.heartbeat (id TINYINT UNSIGNED PRIMARY KEY, epoch BIGINT UNSIGNED, beat BIGINT UNSIGNED)";

fn time(ms: u64) -> UnixMillis {
    UnixMillis(ORIGIN_MS + ms)
}

fn heartbeat(ms: u64) -> String {
    format!(
        "SET timestamp={}; REPLACE INTO quorate.heartbeat VALUES (1, 1, {});",
        time(ms).0 / 1000,
        time(ms).0
    )
}

fn insert(id: u32) -> String {
    format!("INSERT INTO app.t VALUES ({id});")
}

struct Fixture {
    server: Mariadb,
    store: Store,
    directory: TempDir,
}

impl Fixture {
    async fn start() -> Self {
        let directory = scratch().unwrap();
        let options = [
            "--skip-networking",
            "--log-bin=binlog",
            "--binlog-format=ROW",
            "--server-id=1",
        ];
        let mut server = Mariadb::start(directory.path(), &options).unwrap();
        server.wait_until_ready().unwrap();
        server.sql(SETUP).unwrap();
        let config = RepositoryConfig::folder(&directory.path().join("repository"));
        let repository = Box::pin(Repository::create(&config)).await.unwrap();
        let lineage = Box::pin(repository.begin_lineage("one", "main")).await.unwrap();
        let store = Store {
            lineage,
            cluster: "main".to_owned(),
            spool: directory.path().join("spool"),
        };
        Self {
            server,
            store,
            directory,
        }
    }

    fn index(&self) -> PathBuf {
        self.directory.path().join("data/binlog.index")
    }

    /// Returns the position after the statements.
    fn run(&self, sql: &str) -> GtidPosition {
        let position = self.server.sql(&format!("{sql} SELECT @@gtid_binlog_pos")).unwrap();
        position.trim().parse::<GtidSet>().unwrap().into()
    }

    /// Records the position of a base backup. `rows` starts from an empty table instead of its data.
    async fn base(&self, ms: u64) -> Head {
        let (lineage, position) = (&self.store.lineage, self.run(""));
        let mut manifest = lineage.draft(Kind::Mariadb, "main");
        (manifest.time, manifest.gtid) = (time(ms), position.default_domain_gtid());
        manifest
            .set_details(&Details {
                position: position.clone(),
                version: None,
            })
            .unwrap();
        Box::pin(lineage.put(&mut manifest, BASE_FILE, &b"unused"[..], &Progress::default()))
            .await
            .unwrap();
        Box::pin(lineage.commit(&manifest)).await.unwrap();
        Head {
            point: Point {
                time: time(ms),
                gtid: position.default_domain_gtid().unwrap(),
            },
            position,
        }
    }

    fn next(&self, head: &Head, limit: Position) -> Next {
        Cursor::new(self.index(), head.position.clone())
            .read(limit, u64::MAX)
            .unwrap()
    }

    /// Archives everything after `head`.
    async fn archive(&self, head: &Head, batch_bytes: u64) -> Head {
        let mut head = head.clone();
        let mut cursor = Cursor::new(self.index(), head.position.clone());
        while let Next::Batch(batch) = cursor.read(Position::MAX, batch_bytes).unwrap() {
            let mut content = MAGIC.to_vec();
            for excerpt in batch.excerpts {
                content.extend(excerpt.format);
                for range in excerpt.ranges {
                    let mut bytes = vec![0; (range.end - range.start) as usize];
                    excerpt.file.read_exact_at(&mut bytes, range.start).unwrap();
                    content.extend(bytes);
                }
            }
            assert_eq!(content.len() as u64, batch.bytes);
            let mut file = tempfile::tempfile().unwrap();
            file.write_all(&content).unwrap();
            head = self.store.append(&head, file, None).await.unwrap().head;
        }
        assert_eq!(head.position, self.run(""));
        head
    }

    async fn chain(&self) -> Chain {
        Chain::load(&self.store.lineage, "main").await.unwrap()
    }

    /// The rows that a restore inserts into `app.t`, according to the stock `mariadb-binlog`.
    async fn rows(&self, target: Target) -> Result<Vec<u32>> {
        let (lineage, progress) = (&self.store.lineage, Progress::default());
        let path = self.directory.path().join("replay");
        let planned = plan(lineage, "main", target, &self.store.spool, &progress).await?;
        if planned.write_binlog(lineage, &path, &progress).await?.transactions == 0 {
            return Ok(Vec::new());
        }
        let mut decoder = Command::new(program("mariadb-binlog", "mariadb-client").unwrap());
        let output = decoder
            .args(["--no-defaults", "--verify-binlog-checksum", "-v"])
            .arg(path)
            .output()
            .unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        let text = String::from_utf8_lossy(&output.stdout);
        let rows = text.split("### INSERT INTO `app`.`t`\n### SET\n###   @1=").skip(1);
        Ok(rows.map(|row| row.lines().next().unwrap().parse().unwrap()).collect())
    }

    async fn refusal(&self, target: Target) -> String {
        self.rows(target).await.unwrap_err().to_string()
    }
}

#[tokio::test]
async fn targets_resolve_exactly_despite_forged_timestamps_other_domains_and_overlaps() {
    let fixture = Fixture::start().await;
    let base = fixture.base(0).await;
    let set = |assignment: &str| format!("SET {assignment};");
    let position = fixture.run(&[heartbeat(100), insert(1)].concat());
    let first = position.default_domain_gtid().unwrap();
    fixture.run(
        &[
            set("timestamp=2000000000"),
            insert(2),
            heartbeat(400),
            set("gtid_domain_id=1000000000"),
            insert(99),
        ]
        .concat(),
    );
    // An upload that timed out, and is repeated with other boundaries.
    fixture.archive(&base, u64::MAX).await;
    fixture.run(&["FLUSH BINARY LOGS;".to_owned(), set("gtid_domain_id=5"), insert(3)].concat());
    fixture.run(
        &[
            heartbeat(900),
            insert(4),
            set("timestamp=1000"),
            insert(5),
            heartbeat(1200),
            insert(6),
            heartbeat(1500),
        ]
        .concat(),
    );
    let head = fixture.archive(&base, 0).await;
    assert_eq!(head.point.time, time(1500));
    for (ms, count) in [
        (0, 0),
        (100, 0),
        (399, 0),
        (400, 2),
        (900, 3),
        (1000, 4),
        (1200, 5),
        (1500, 6),
    ] {
        let rows = fixture.rows(Target::Time(time(ms))).await.unwrap();
        assert_eq!(rows, Vec::from_iter(1..=count), "{ms} ms");
    }
    assert_eq!(fixture.rows(Target::Gtid(first)).await.unwrap(), [1]);
    assert!(
        fixture
            .refusal(Target::Gtid(Gtid { server: 7, ..first }))
            .await
            .contains("not in the archive")
    );
    for outside in [UnixMillis(ORIGIN_MS - 1), time(1501)] {
        assert!(
            fixture
                .refusal(Target::Time(outside))
                .await
                .contains("outside the restorable window")
        );
    }

    let chain = fixture.chain().await;
    assert_eq!((chain.windows().len(), chain.gaps().len()), (1, 0));
    let middle = locate(&fixture.store.lineage, "main", chain.segments[chain.segments.len() - 2])
        .await
        .unwrap();
    Box::pin(fixture.store.lineage.remove_segment(&middle)).await.unwrap();
    assert_eq!(fixture.chain().await.gaps().len(), 1);
    assert!(fixture.refusal(Target::Latest).await.contains("has a gap"));
    assert_eq!(fixture.rows(Target::Time(time(900))).await.unwrap(), [1, 2, 3]);
}

#[tokio::test]
async fn an_older_base_replaces_a_damaged_or_missing_one() {
    let fixture = Fixture::start().await;
    let lineage = &fixture.store.lineage;
    let base = fixture.base(0).await;
    for (id, ms) in [(1, 100), (2, 200)] {
        fixture.run(&[insert(id), heartbeat(ms)].concat());
        fixture.base(ms).await;
    }
    fixture.run(&[insert(3), heartbeat(300)].concat());
    fixture.archive(&base, u64::MAX).await;
    assert_eq!(fixture.rows(Target::Latest).await.unwrap(), [3]);
    let bases = fixture.chain().await.bases;
    let name = |index: usize| bases[index].1.file(BASE_FILE).unwrap().path.clone();
    let path = |index: usize| {
        fixture
            .directory
            .path()
            .join("repository")
            .join(lineage.path(&name(index)))
    };

    std::fs::write(path(2), "damaged").unwrap();
    assert_eq!(fixture.rows(Target::Latest).await.unwrap(), [2, 3]);
    std::fs::remove_file(path(1)).unwrap();
    assert_eq!(fixture.rows(Target::Latest).await.unwrap(), [1, 2, 3]);
    Box::pin(crate::new_tier::check(lineage, None)).await.unwrap();

    std::fs::remove_file(path(0)).unwrap();
    assert!(fixture.refusal(Target::Latest).await.contains(&name(2)));
    Box::pin(crate::new_tier::check(lineage, None)).await.unwrap_err();
}

#[tokio::test]
async fn a_discarded_tail_leaves_the_archive_and_missing_files_are_detected() {
    let fixture = Fixture::start().await;
    let base = fixture.base(0).await;
    let kept = fixture
        .run(&[heartbeat(100), insert(1)].concat())
        .default_domain_gtid()
        .unwrap();
    let length = fixture.index().with_extension("000001").metadata().unwrap().len();
    let acknowledged = Position {
        file: 1,
        offset: length,
    };
    fixture.run(&[insert(2), heartbeat(300)].concat());
    let mut cursor = Cursor::new(fixture.index(), base.position.clone());
    assert!(matches!(cursor.read(acknowledged, u64::MAX).unwrap(), Next::Batch(_)));
    assert_eq!(cursor.position().default_domain_gtid(), Some(kept));

    // An unprotected primary's tail is archived and backed up. Its successor lacks it, and reuses the file name.
    let tail = fixture.archive(&base, u64::MAX).await;
    fixture.base(300).await;
    assert!(matches!(fixture.next(&tail, acknowledged), Next::Behind));
    let successor =
        format!("RESET MASTER; SET GLOBAL gtid_binlog_state='{kept}'; SET server_id=2, gtid_seq_no=1000000000001;");
    let statements = successor + &heartbeat(2000);
    let next = fixture.run(&statements).default_domain_gtid().unwrap();
    let jump = EpochGap { after: kept, next };
    assert!(matches!(fixture.next(&tail, Position::MAX), Next::Discarded(found) if found == jump));
    fixture.store.record_jumps(&[jump]).await.unwrap();
    let chain = fixture.chain().await;
    assert_eq!(chain.bases().last().unwrap().gtid, Some(base.point.gtid));
    // The discarded base does not make the older one expire.
    let (retention, progress) = (
        Retention {
            keep: Duration::ZERO,
            minimum: 1,
        },
        Progress::default(),
    );
    let pruned = prune(&fixture.store.lineage, retention, &[], time(9000), true, &progress);
    assert!(Box::pin(pruned).await.unwrap().snapshots.is_empty());
    fixture.store.truncate(chain.discarded[0].0, jump).await.unwrap();
    assert!(fixture.chain().await.discarded.is_empty());
    fixture.run(&[insert(3), heartbeat(2200)].concat());
    let resumed = Head {
        point: Point {
            time: time(100),
            gtid: kept,
        },
        position: cursor.position().clone(),
    };
    let head = fixture.archive(&resumed, u64::MAX).await;
    assert_eq!(fixture.rows(Target::Latest).await.unwrap(), [1, 3]);
    assert!(
        fixture
            .refusal(Target::Gtid(tail.point.gtid))
            .await
            .contains("discarded")
    );

    assert!(matches!(fixture.next(&base, Position::MAX), Next::Missing));
    assert!(oldest_unarchived(&fixture.index(), base.position).unwrap().is_none());
    fixture.run(&[insert(4), insert(5), insert(6)].join("FLUSH BINARY LOGS;"));
    let modified = fixture
        .index()
        .with_extension("000001")
        .metadata()
        .unwrap()
        .modified()
        .ok();
    assert_eq!(
        oldest_unarchived(&fixture.index(), head.position.clone()).unwrap(),
        modified
    );
    std::fs::write(fixture.index(), "./binlog.000001\n./binlog.000003\n").unwrap();
    assert!(matches!(fixture.next(&head, Position::MAX), Next::Missing));
}

#[tokio::test]
async fn find_counts_changed_rows_of_every_column_type_also_in_a_compressed_binlog() {
    let fixture = Fixture::start().await;
    let mut head = fixture.base(0).await;
    let fill = "USE app; CREATE TABLE wide (id INT PRIMARY KEY, a TINYINT DEFAULT 1, b SMALLINT DEFAULT 1, c MEDIUMINT DEFAULT 1, \
        d BIGINT, e FLOAT DEFAULT 1, f DOUBLE DEFAULT 1, g DECIMAL(23,7) DEFAULT 1, h BIT(11) DEFAULT 1, i YEAR DEFAULT 2000, \
        j DATE DEFAULT '2000-01-01', k TIME(3) DEFAULT 1, l DATETIME(6) DEFAULT NOW(), m TIMESTAMP(1) DEFAULT NOW(), \
        n CHAR(3) DEFAULT 'n', o CHAR(200) DEFAULT 'o', p VARCHAR(9) DEFAULT 'p', q VARCHAR(300) DEFAULT 'q', r LONGBLOB, \
        s ENUM('s') DEFAULT 's', t SET('t') DEFAULT 't', u POINT DEFAULT POINT(1,1), v JSON DEFAULT '1', w UUID DEFAULT UUID(), \
        x TEXT COMPRESSED DEFAULT 'x', y VARCHAR(300) COMPRESSED DEFAULT 'y') CHARSET utf8mb4; \
        INSERT INTO wide (id, d, r) SELECT seq, NULLIF(seq % 2, 0), REPEAT('r', IF(seq = 9, 2000000, seq)) FROM seq_1_to_300;";
    for (ms, compress) in [(1000, 0), (2000, 1)] {
        fixture.run(&format!(
            "SET GLOBAL log_bin_compress={compress}, GLOBAL log_bin_compress_min_len=10;"
        ));
        let before = fixture.run(&format!("{} {fill} DELETE FROM wide WHERE id <= 3;", heartbeat(ms)));
        fixture.run(&format!(
            "UPDATE app.wide SET d = 5; DELETE FROM app.wide WHERE id > 0; TRUNCATE app.wide; DROP TABLE app.wide; {}",
            heartbeat(ms + 500)
        ));
        head = fixture.archive(&head, u64::MAX).await;
        let (Store { lineage, spool, .. }, progress) = (&fixture.store, Progress::default());
        let filter = Filter {
            since: Some(time(ms)),
            until: None,
            min_rows: 4,
            limit: 4,
        };
        let found = find(lineage, "main", &filter, spool, &progress).await.unwrap();
        let listed: Vec<_> = found.changes.iter().map(|change| (change.kind, change.rows)).collect();
        assert_eq!(
            listed,
            [
                (ChangeKind::Update, Some(297)),
                (ChangeKind::Delete, Some(297)),
                (ChangeKind::Truncate, None),
                (ChangeKind::Drop, None)
            ]
        );
        assert_eq!(
            (found.changes[0].time, Some(found.changes[0].before)),
            (time(ms), before.default_domain_gtid())
        );
        let newest = find(lineage, "main", &Filter { limit: 1, ..filter }, spool, &progress)
            .await
            .unwrap();
        assert!(newest.truncated && !found.truncated);
        assert_eq!(newest.changes, found.changes[3..]);
    }
}

#[tokio::test]
async fn a_clock_that_was_ahead_for_seconds_shortens_no_later_restore() {
    const AHEAD_MS: u64 = 9 * 3_600_000;
    // One segment for each heartbeat, or one for all. Neither has readings of the clock, like those of earlier releases.
    for batch_bytes in [0, u64::MAX] {
        let fixture = Fixture::start().await;
        let base = fixture.base(0).await;
        let statements = (1..=100).map(|id: u32| {
            let error = if (2..18).contains(&id) { AHEAD_MS } else { 0 };
            insert(id) + &heartbeat(u64::from(id) * 250 + error)
        });
        fixture.run(&String::from_iter(statements));
        fixture.archive(&base, batch_bytes).await;
        for (ms, rows) in [(25_000, 100), (10_100, 40)] {
            assert_eq!(fixture.rows(Target::Time(time(ms))).await.unwrap().len(), rows);
        }
        let refusal = fixture.refusal(Target::Time(time(2000))).await;
        assert!(refusal.contains("--to-gtid") && refusal.contains("0-1-"), "{refusal}");
    }
}

#[tokio::test]
async fn find_lists_a_small_delete_that_cascades() {
    let fixture = Fixture::start().await;
    let base = fixture.base(0).await;
    fixture.run(
        "USE app; CREATE TABLE log (id INT); CREATE TABLE plain (id INT PRIMARY KEY); \
        CREATE TRIGGER logged AFTER DELETE ON plain FOR EACH ROW INSERT INTO log VALUES (1); \
        CREATE TABLE restricted (plain INT REFERENCES plain (id)); \
        CREATE TABLE child (id INT PRIMARY KEY, t INT REFERENCES t (id) ON DELETE CASCADE); \
        CREATE TABLE tree (id INT PRIMARY KEY, up INT REFERENCES tree (id) ON DELETE CASCADE); \
        INSERT INTO t VALUES (1); INSERT INTO plain VALUES (1); INSERT INTO tree VALUES (1, NULL), (2, 1); \
        INSERT INTO child SELECT seq, 1 FROM seq_1_to_1000; \
        BEGIN; DELETE FROM t WHERE id = 1; DELETE FROM plain WHERE id = 1; COMMIT; DELETE FROM tree WHERE id = 1;",
    );
    fixture.archive(&base, u64::MAX).await;
    let (Store { lineage, spool, .. }, progress) = (&fixture.store, Progress::default());
    let filter = Filter {
        since: None,
        until: None,
        min_rows: 1000,
        limit: 10,
    };
    let found = find(lineage, "main", &filter, spool, &progress).await.unwrap();
    assert_eq!(
        Vec::from_iter(found.changes.iter().map(|it| it.statement.as_str())),
        [
            "DELETE FROM `app`.`t`, which may cascade to `app`.`child`",
            "DELETE FROM `app`.`tree`, which may cascade to `app`.`tree`"
        ]
    );
}
