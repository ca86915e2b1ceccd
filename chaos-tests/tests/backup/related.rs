//! What a restore of some tables means for the others, and for the writes that go on meanwhile.

use mysql_async::prelude::Queryable as _;
use quorate_chaos::wait::until;

use crate::harness::Tier;
use crate::overwrite::block_rename;
use crate::site::connect;
use crate::tables::connection;

/// Scenario: a user is deleted with 1,000 cards, and a later user gets one. `backup find` lists the delete. The restore names the
/// cards' table, counts the card that has lost its user, and gives no new user that id or an old invoice number.
#[test]
fn a_restore_lowers_no_counter_and_reports_the_related_rows() {
    let tier = Tier::up(&["--mariadb", "2"]);
    tier.sql(
        "CREATE DATABASE shop; USE shop; CREATE SEQUENCE invoices NOCACHE; CREATE SEQUENCE down INCREMENT BY -1 NOCACHE; \
        CREATE TABLE plans (name VARCHAR(9) CHARSET latin1 PRIMARY KEY); INSERT INTO plans VALUES ('Café'), ('old'); \
        CREATE TABLE users (id INT AUTO_INCREMENT PRIMARY KEY, plan VARCHAR(9) CHARSET latin1 REFERENCES plans (name)); \
        CREATE TABLE cards (id INT PRIMARY KEY, user INT REFERENCES users (id) ON DELETE CASCADE); \
        INSERT INTO users (plan) VALUES ('CAFÉ'), ('old'), (NULL); INSERT INTO cards SELECT seq, 2 FROM seq_1_to_1000; \
        DELETE FROM users WHERE id = 2; DELETE FROM plans WHERE name = 'old'; \
        INSERT INTO users VALUES (); INSERT INTO cards VALUES (1, 4), (2, 1); DO NEXTVAL(invoices), NEXTVAL(down)",
    );
    let found = tier.json(&["backup", "find"]);
    let mut changes = found["changes"].as_array().unwrap().iter();
    let delete = changes.find(|it| it["statement"].as_str().unwrap().contains("cascade to `shop`.`cards`"));
    let gtid = delete.unwrap()["before"].as_str().unwrap();
    let restore = ["restore", "--table", "shop.users", "--overwrite", "--to-gtid", gtid];
    for flags in [&["--dry-run"][..], &[]] {
        let output = tier.ok(&[&restore[..], flags].concat()).replace("\n  ", " ");
        for expected in [
            "2 row(s) are left without a parent",
            "1 by foreign key `cards_ibfk_1`",
            "1 by foreign key `users_ibfk_1`",
            "cascade to `shop`.`cards`",
        ] {
            assert!(output.contains(expected), "{expected}: {output}");
        }
    }
    assert_eq!(tier.sql("INSERT INTO shop.users VALUES () RETURNING id"), "5");

    tier.ok(&["restore", "--database", "shop", "--overwrite", "--to-gtid", gtid]);
    tier.fail_over();
    let next = "USE shop; INSERT INTO users VALUES () RETURNING id, NEXTVAL(invoices), NEXTVAL(down)";
    assert_eq!(tier.sql(next), "6\t2\t-2");

    // Without the table, only the cards know which ids were taken.
    tier.sql("USE shop; INSERT INTO cards VALUES (2000, 6); SET foreign_key_checks = 0; DROP TABLE users");
    tier.ok(&restore);
    assert_eq!(tier.sql("INSERT INTO shop.users VALUES () RETURNING id"), "7");

    tier.sql(
        "USE shop; SET foreign_key_checks = 0; ALTER TABLE cards DROP FOREIGN KEY cards_ibfk_1, MODIFY user BIGINT; \
        ALTER TABLE users MODIFY id BIGINT AUTO_INCREMENT; ALTER TABLE cards ADD FOREIGN KEY (user) REFERENCES users (id)",
    );
    let refusal = tier.fails(&restore);
    assert!(
        refusal.contains("has changed its type") && refusal.contains("bigint"),
        "{refusal}"
    );
}

/// Scenario: an idle transaction blocks a restore while a write is queued. The write runs with its trigger, and the restore changes
/// nothing. If a transaction slips in just before the exchange, the result says when the triggers were missing.
#[test]
fn a_blocked_restore_keeps_the_triggers_or_says_when_they_were_missing() {
    let tier = Tier::up(&["--mariadb", "2"]);
    tier.sql(
        "CREATE DATABASE shop; USE shop; CREATE TABLE users (id INT PRIMARY KEY, n INT); \
        CREATE TRIGGER counted BEFORE INSERT ON users FOR EACH ROW SET NEW.n = 1",
    );
    let (gtid, info) = (tier.gtid(), tier.lab.info().unwrap());
    let restore = ["restore", "--table", "shop.users", "--overwrite", "--to-gtid", &gtid];
    for slips_in in [false, true] {
        let (runtime, mut holder) = connect(&info.routers[0].tunnel, "admin", &info.accounts["admin"].password);
        let mut run = |sql: &str| runtime.block_on(holder.query_drop(sql)).unwrap();
        run("BEGIN; INSERT INTO shop.users VALUES (100, 0)");
        let (error, row) = std::thread::scope(|scope| {
            let restoring = scope.spawn(|| tier.fails(&restore));
            connection(&tier, "LOCK TABLES");
            let blocker = slips_in.then(|| {
                let blocker = block_rename(&tier, || run("ROLLBACK"));
                connection(&tier, "RENAME TABLE `shop`");
                blocker
            });
            let row = tier.sql("REPLACE INTO shop.users VALUES (1, 0) RETURNING n");
            let failed = "SELECT 1 FROM information_schema.processlist WHERE info LIKE 'RENAME TABLE `shop`%'";
            until("the rename gives up", || Ok(tier.sql(failed).is_empty())).unwrap();
            drop(blocker);
            (restoring.join().unwrap().replace("\n  ", " "), row)
        });
        assert_eq!(error.contains("the live tables are unchanged"), !slips_in, "{error}");
        assert_eq!(error.contains("may have run without"), slips_in, "{error}");
        assert!(slips_in || row == "1", "{row}");
        run("ROLLBACK");
        assert_eq!(tier.sql("REPLACE INTO shop.users VALUES (2, 0) RETURNING n"), "1");
    }
}

/// Scenario: rows are written in quick succession, and restored to the moment after some of them. Each restore has those rows, or
/// says that it may lack some and gives the position that has them.
#[test]
fn a_restore_to_a_time_names_the_transactions_that_it_cannot_place() {
    let tier = Tier::up(&["--mariadb", "2"]);
    tier.sql("CREATE DATABASE shop; CREATE TABLE shop.rows_written (id INT PRIMARY KEY); DO SLEEP(1)");
    let times = Vec::from_iter((1..=8).map(|id| {
        tier.sql(&format!("INSERT INTO shop.rows_written VALUES ({id})"));
        jiff::Timestamp::now().to_string()
    }));
    let mut warnings = 0;
    for id in [2, 4, 6] {
        let restore = |target: [&str; 2]| {
            let copy = [
                "restore",
                "--table",
                "shop.rows_written",
                "--as",
                "shop.copy",
                "--overwrite",
            ];
            let output = tier.ok(&[&copy[..], &target].concat());
            let rows: usize = tier.sql("SELECT COUNT(*) FROM shop.copy").parse().unwrap();
            (Vec::from_iter(output.split_whitespace()).join(" "), rows)
        };
        let (output, rows) = restore(["--to-time", &times[id - 1]]);
        assert!(rows <= id, "{rows} rows at row {id}: {output}");
        if rows < id {
            let (_, rest) = output.split_once("restore with --to-gtid ").expect(&output);
            let gtid = rest.split(|it: char| !it.is_ascii_digit() && it != '-').next().unwrap();
            assert!(restore(["--to-gtid", gtid]).1 >= id, "{output}");
            warnings += 1;
        }
    }
    assert!(warnings > 0, "a heartbeat followed each of three rows at once");
}
