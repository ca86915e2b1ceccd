//! Who may come in, and what for: as on the server, at once.

use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use quorate_chaos::wire::{Login, ServerError, Session, command};

use crate::Case;
use crate::world::World;

pub(super) const CASES: &[Case] = &[
    ("a_changed_password_counts_at_once", a_changed_password_counts_at_once),
    (
        "agents_check_every_kind_of_password",
        agents_check_every_kind_of_password,
    ),
    (
        "names_are_read_in_the_clients_character_set",
        names_are_read_in_the_clients_character_set,
    ),
    (
        "granted_and_revoked_rights_count_at_once",
        granted_and_revoked_rights_count_at_once,
    ),
    (
        "rights_of_a_moment_are_left_in_no_connection",
        rights_of_a_moment_are_left_in_no_connection,
    ),
    (
        "no_connection_from_before_a_change_of_rights_serves_a_login",
        no_connection_from_before_a_change_of_rights_serves_a_login,
    ),
    ("a_role_ends_with_its_session", a_role_ends_with_its_session),
    ("refusals_read_as_the_servers_own", refusals_read_as_the_servers_own),
    (
        "compression_and_tls_by_the_command_line_client",
        compression_and_tls_by_the_command_line_client,
    ),
    ("the_stock_client_gets_tls_on_every_port", stock_client),
];

/// The error of a login that must fail.
fn shut_out(login: &Login) -> Result<ServerError> {
    match Session::open(login) {
        Ok(_) => anyhow::bail!("{login:?} got in"),
        Err(error) => match error.downcast::<ServerError>() {
            Ok(error) => Ok(error),
            Err(error) => Err(error.context("no error packet")),
        },
    }
}

fn someone(world: &World, user: &str, password: &str) -> Result<Login> {
    let mut login = world.through()?;
    user.clone_into(&mut login.user);
    password.clone_into(&mut login.password);
    login.database = None;
    Ok(login)
}

fn a_changed_password_counts_at_once(world: &World) -> Result<()> {
    let mut admin = world.admin()?;
    admin.run("CREATE OR REPLACE USER changing@localhost IDENTIFIED BY 'p0'")?;
    let mut open = Session::open(&someone(world, "changing", "p0")?)?;
    for turn in 1..6 {
        admin.run(&format!("ALTER USER changing@localhost IDENTIFIED BY 'p{turn}'"))?;
        let error = shut_out(&someone(world, "changing", &format!("p{}", turn - 1))?)?;
        ensure!(error.code == 1045, "{error}");
        Session::open(&someone(world, "changing", &format!("p{turn}"))?)?;
    }
    ensure!(open.value("SELECT 1")? == "1", "an open session was ended");
    admin.run("ALTER USER changing@localhost ACCOUNT LOCK")?;
    let error = shut_out(&someone(world, "changing", "p5")?)?;
    ensure!(error.code == 4151, "{error}");
    admin.run("DROP USER changing@localhost")?;
    let error = shut_out(&someone(world, "changing", "p5")?)?;
    ensure!(error.code == 1045, "{error}");
    Ok(())
}

/// The router has no hashes: the first login with each password is checked by an agent.
fn agents_check_every_kind_of_password(world: &World) -> Result<()> {
    let mut admin = world.admin()?;
    let native = |password| format!("mysql_native_password USING PASSWORD('{password}')");
    admin.run(&format!(
        "CREATE OR REPLACE USER `zwölf`@'%' IDENTIFIED VIA {} OR {}",
        native("one"),
        native("two")
    ))?;
    let wrong = someone(world, "zwölf", "three")?;
    // Clients with an old password, ahead of the first right password.
    std::thread::scope(|scope| {
        let guesses: Vec<_> = (0..50).map(|_| scope.spawn(|| shut_out(&wrong))).collect();
        Session::open(&someone(world, "zwölf", "one")?)?;
        for guess in guesses {
            let error = guess.join().ok().context("a client panicked")??;
            ensure!(error.code == 1045, "{error}");
        }
        Ok(())
    })?;
    Session::open(&someone(world, "zwölf", "two")?)?;
    admin.run("ALTER USER `zwölf`@'%' IDENTIFIED BY ''")?;
    Session::open(&someone(world, "zwölf", "")?)?;
    ensure!(shut_out(&someone(world, "zwölf", "one")?)?.code == 1045);
    admin.run("DROP USER `zwölf`@'%'").map(drop)
}

/// The client declares latin1, so a server reads the UTF-8 bytes of `ö` as `Ã
///
/// `.
fn names_are_read_in_the_clients_character_set(world: &World) -> Result<()> {
    const LATIN1: u8 = 8;
    let mut admin = world.admin()?;
    admin.run("CREATE OR REPLACE DATABASE `Ã¶l`")?;
    admin.run("GRANT SELECT ON `Ã¶l`.* TO `jÃ¶rg`@'%' IDENTIFIED BY 'p'")?;
    world.applied(&admin.value("SELECT @@gtid_binlog_pos")?)?;
    for (user, database) in [("jörg", Some("öl")), ("'jörg'", Some("öl")), ("jörg", None)] {
        for address in [world.around()?.address, world.through()?.address] {
            let database = database.map(str::to_owned);
            let login = Login {
                address,
                database,
                collation: Some(LATIN1),
                ..someone(world, user, "p")?
            };
            let mut session = Session::open(&login)?;
            if login.database.is_none() {
                session.call(command::INIT_DB, "öl".as_bytes())?;
            }
            // On a replica, then on the primary.
            for _ in 0..2 {
                let seen =
                    session.value("SELECT CONCAT_WS(' ', CURRENT_USER(), DATABASE(), @@character_set_client)")?;
                ensure!(seen == "jörg@% öl latin1", "{login:?}: {seen}");
                session.run("BEGIN")?;
            }
        }
    }
    admin.run("DROP USER `jÃ¶rg`@'%'")?;
    admin.run("DROP DATABASE `Ã¶l`").map(drop)
}

fn granted_and_revoked_rights_count_at_once(world: &World) -> Result<()> {
    world.make(&[
        "CREATE OR REPLACE TABLE s71 (id INT PRIMARY KEY)",
        "INSERT INTO s71 VALUES (1)",
    ])?;
    let mut admin = world.admin()?;
    admin.run("CREATE OR REPLACE USER reader@localhost IDENTIFIED BY 'p'")?;
    let mut open = Session::open(&someone(world, "reader", "p")?)?;
    for _ in 0..3 {
        let error = open.refused("SELECT id FROM compat.s71")?;
        ensure!(error.code == 1142, "before: {error}");
        admin.run("GRANT SELECT ON compat.s71 TO reader@localhost")?;
        world.applied(&admin.value("SELECT @@gtid_binlog_pos")?)?;
        ensure!(open.value("SELECT id FROM compat.s71")? == "1", "not granted");
        ensure!(open.refused("INSERT INTO compat.s71 VALUES (2)")?.code == 1142);
        admin.run("REVOKE SELECT ON compat.s71 FROM reader@localhost")?;
        world.applied(&admin.value("SELECT @@gtid_binlog_pos")?)?;
    }
    admin.run("DROP USER reader@localhost").map(drop)
}

/// Ways in which an account loses the right to read, after it was given in the first.
const LOSSES: &[(&[&str], &[&str], u16)] = &[
    (
        &["GRANT SELECT ON *.* TO stale@localhost"],
        &["REVOKE ALL PRIVILEGES, GRANT OPTION FROM stale@localhost"],
        1142,
    ),
    (
        &["GRANT SELECT ON compat.* TO stale@localhost"],
        &[
            "DROP USER stale@localhost",
            "CREATE USER stale@localhost IDENTIFIED BY 'p'",
        ],
        1142,
    ),
    (
        &["GRANT SELECT ON *.* TO stale@localhost"],
        &["ALTER USER stale@localhost PASSWORD EXPIRE"],
        1820,
    ),
    (
        &[
            "CREATE OR REPLACE ROLE reading",
            "GRANT SELECT ON *.* TO reading",
            "GRANT reading TO stale@localhost",
            "SET DEFAULT ROLE reading FOR stale@localhost",
        ],
        &["SET DEFAULT ROLE NONE FOR stale@localhost"],
        1142,
    ),
    (
        &[
            "GRANT reading TO stale@localhost",
            "SET DEFAULT ROLE reading FOR stale@localhost",
        ],
        &["REVOKE SELECT ON *.* FROM reading"],
        1142,
    ),
    (
        &["GRANT SELECT ON *.* TO PUBLIC"],
        &["REVOKE SELECT ON *.* FROM PUBLIC"],
        1142,
    ),
    (
        &["GRANT SELECT ON *.* TO stale@localhost"],
        &[
            "UPDATE mysql.global_priv SET Priv = JSON_SET(Priv, '$.access', 0) WHERE User = 'stale'",
            "FLUSH PRIVILEGES",
        ],
        1142,
    ),
];

/// A privilege that is granted and revoked between two logins leaves the account looking unchanged.
fn rights_of_a_moment_are_left_in_no_connection(world: &World) -> Result<()> {
    world.make(&[
        "CREATE OR REPLACE TABLE s71q (id INT PRIMARY KEY)",
        "INSERT INTO s71q VALUES (1)",
    ])?;
    let mut admin = world.admin()?;
    admin.run("CREATE OR REPLACE USER passing@localhost IDENTIFIED BY 'p'")?;
    world.applied(&admin.value("SELECT @@gtid_binlog_pos")?)?;
    let sessions: Result<Vec<_>> = (0..4)
        .map(|_| Session::open(&someone(world, "passing", "p")?))
        .collect();
    let mut sessions = sessions?;
    admin.run("GRANT SELECT ON *.* TO passing@localhost")?;
    world.applied(&admin.value("SELECT @@gtid_binlog_pos")?)?;
    let read = "SELECT id FROM compat.s71q";
    for session in &mut sessions {
        for node in world.replicas()? {
            // Its first connection there, which is logged in with the rights of now.
            ensure!(session.value(&format!("/* quorate route to node {node} */ {read}"))? == "1");
        }
    }
    drop(sessions);
    admin.run("REVOKE SELECT ON *.* FROM passing@localhost")?;
    world.applied(&admin.value("SELECT @@gtid_binlog_pos")?)?;
    for login in 0..6 {
        let mut session = Session::open(&someone(world, "passing", "p")?)?;
        for node in world.replicas()? {
            let there = format!("/* quorate route to node {node} */ {read}");
            let error = session
                .refused(&there)
                .with_context(|| format!("login {login} reads on {node}"))?;
            ensure!(error.code == 1142, "{error}");
        }
    }
    admin.run("DROP USER passing@localhost").map(drop)
}

fn no_connection_from_before_a_change_of_rights_serves_a_login(world: &World) -> Result<()> {
    world.make(&[
        "CREATE OR REPLACE TABLE s71p (id INT PRIMARY KEY)",
        "INSERT INTO s71p VALUES (1)",
    ])?;
    let mut admin = world.admin()?;
    let read = "SELECT id FROM compat.s71p";
    for (give, take, code) in LOSSES {
        admin.run("CREATE OR REPLACE USER stale@localhost IDENTIFIED BY 'p'")?;
        give.iter().try_for_each(|sql| admin.run(sql).map(drop))?;
        world.applied(&admin.value("SELECT @@gtid_binlog_pos")?)?;
        // Connections to every server, and more than one; one session goes on.
        let mut running = Session::open(&someone(world, "stale", "p")?)?;
        let mut sessions = Vec::new();
        for _ in 0..4 {
            let mut session = Session::open(&someone(world, "stale", "p")?)?;
            for node in world.replicas()? {
                let there = format!("/* quorate route to node {node} */ {read}");
                ensure!(session.value(&there)? == "1" && running.value(&there)? == "1");
            }
            ensure!(session.value(&format!("/* quorate route to primary */ {read}"))? == "1");
            sessions.push(session);
        }
        drop(sessions);
        take.iter().try_for_each(|sql| admin.run(sql).map(drop))?;
        for login in 0..6 {
            let mut session = Session::open(&someone(world, "stale", "p")?)?;
            for turn in 0..6 {
                let error = session
                    .refused(read)
                    .with_context(|| format!("{take:?}: login {login}, turn {turn}"))?;
                ensure!(error.code == *code, "{take:?}: {error}");
            }
        }
        ensure!(running.value("SELECT 1")? == "1", "{take:?}: a running session ended");
    }
    admin.run("DROP ROLE reading")?;
    admin.run("DROP USER stale@localhost").map(drop)
}

fn a_role_ends_with_its_session(world: &World) -> Result<()> {
    let mut admin = world.admin()?;
    for sql in [
        "CREATE OR REPLACE USER acting@localhost IDENTIFIED BY 'p'",
        "CREATE OR REPLACE ROLE acted",
        "GRANT SELECT ON compat.* TO acted",
        "GRANT acted TO acting@localhost",
    ] {
        admin.run(sql)?;
    }
    world.applied(&admin.value("SELECT @@gtid_binlog_pos")?)?;
    for set in [
        "SET ROLE acted",
        "SELECT 1; SET ROLE acted",
        "EXECUTE IMMEDIATE 'SET ROLE acted'",
        "EXECUTE IMMEDIATE CONCAT('SET RO', 'LE acted')",
        "PREPARE p FROM 'SET ROLE acted'; EXECUTE p; DEALLOCATE PREPARE p",
    ] {
        for _ in 0..3 {
            let mut session = Session::open(&someone(world, "acting", "p")?)?;
            session.run(set)?;
            let role = "SELECT CURRENT_ROLE()";
            ensure!(session.value(&format!("/* quorate route to primary */ {role}"))? == "acted");
            if set.starts_with("SET") {
                ensure!(session.value(role)? == "acted", "not on a replica");
            }
        }
        for _ in 0..4 {
            let mut session = Session::open(&someone(world, "acting", "p")?)?;
            for route in ["primary", "replica"] {
                let role = session.value(&format!("/* quorate route to {route} */ SELECT CURRENT_ROLE()"))?;
                ensure!(role == "NULL", "{set}: {role} is left on the {route}");
            }
        }
    }
    admin.run("DROP ROLE acted")?;
    admin.run("DROP USER acting@localhost").map(drop)
}

fn refusals_read_as_the_servers_own(world: &World) -> Result<()> {
    let around = world.around()?.address;
    for (user, password, database) in [
        ("nobody", "x", None),
        ("compat", "wrong", None),
        ("compat", "", None),
        ("compat", "of no worth", Some("mysql")),
        ("compat", "of no worth", Some("no_such_database")),
        ("guest", "of no worth", Some("no_such_database")),
    ] {
        let mut login = someone(world, user, password)?;
        login.database = database.map(str::to_owned);
        let through = shut_out(&login)?;
        login.address.clone_from(&around);
        let around = shut_out(&login)?;
        ensure!(
            through == around,
            "{user} in {database:?}: {through} instead of {around}"
        );
    }
    Ok(())
}

/// What the command line client prints when it logs in.
fn login_output(login: &Login, extra: &[&str]) -> Result<String> {
    let (host, port) = login.address.rsplit_once(':').unwrap_or_default();
    let output = Command::new("mariadb")
        .args([
            "--no-defaults",
            "--protocol=tcp",
            "--batch",
            "--skip-column-names",
            "-h",
            host,
            "-P",
            port,
            "-u",
            &login.user,
        ])
        .args(extra)
        .args(["-e", "SELECT CURRENT_USER()"])
        .env("MYSQL_PWD", &login.password)
        .output()?;
    Ok(format!(
        "{}{}",
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr)
            .replace(&login.address, "there")
            .replace(port, "port")
    ))
}

/// Scenario: MariaDB's client connects to each port with default options and gets TLS, which it requires from 11.4.
fn stock_client(world: &World) -> Result<()> {
    let router = world.router("r1")?;
    world.make(&[])?;
    // Larger than a TLS record in both directions.
    let sql = format!("SELECT '{}'; \\s", "x".repeat(50_000));
    for address in [&router.tunnel, &router.ro, &router.rw] {
        let login = World::login(address);
        let (_, port) = address.rsplit_once(':').context("no port")?;
        let run = |password: &str, options: &[&str]| {
            let mut client = Command::new("mariadb");
            client.args(["--no-defaults", "-N", "-P", port, "-u", &login.user, "-e", &sql]);
            client.arg(format!("-p{password}")).args(options).arg("compat").output()
        };
        // The client takes a mapped address for a remote host, and verifies the certificate. Some kernels have no IPv6.
        let has_ipv6 = std::net::TcpListener::bind("[::ffff:127.0.0.1]:0").is_ok();
        let remote = if has_ipv6 { "-h::ffff:127.0.0.1" } else { "-h127.0.0.1" };
        // The last options cause an authentication switch.
        for options in [
            &["-h127.0.0.1"][..],
            &[remote],
            &[remote, "--default-auth=client_ed25519"],
        ] {
            let output = run(&login.password, options)?;
            let (rows, error) = (String::from_utf8(output.stdout)?, String::from_utf8(output.stderr)?);
            let status = rows.trim_start_matches('x');
            ensure!(
                status.contains("Cipher in use is"),
                "{address} {options:?}: {error}{status}"
            );
            ensure!(rows.len() - status.len() == 50_000);
        }
        let error = String::from_utf8(run("wrong", &["-h127.0.0.1"])?.stderr)?;
        ensure!(error.contains("ERROR 1045"), "{address}: {error}");
    }
    Ok(())
}

fn compression_and_tls_by_the_command_line_client(world: &World) -> Result<()> {
    let mut admin = world.admin()?;
    admin.run("CREATE OR REPLACE USER secure@localhost IDENTIFIED BY 'p' REQUIRE SSL")?;
    let (compat, secure) = (world.through()?, someone(world, "secure", "p")?);
    let around = world.around()?;
    for (login, extra) in [
        (&compat, &["--skip-ssl"][..]),
        (&compat, &["--compress", "--skip-ssl"][..]),
        (&secure, &["--skip-ssl"][..]),
    ] {
        let mut directly = login.clone();
        directly.address.clone_from(&around.address);
        let (through, around) = (login_output(login, extra)?, login_output(&directly, extra)?);
        ensure!(through == around, "{login:?} {extra:?}: {through} instead of {around}");
    }
    admin.run("DROP USER secure@localhost").map(drop)
}
