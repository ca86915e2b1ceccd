//! The servers' own ACL users with key prefixes, through shared connections.

use anyhow::{Result, ensure};
use quorate_chaos::lab::binary;
use quorate_chaos::standalone::{Connection, Masters, Router, until};

use crate::Case;
use crate::world::World;

pub(crate) const CASES: &[Case] = &[
    ("users_are_limited_to_their_prefixes", prefixes),
    ("a_user_is_changed_and_deleted", changed),
    ("a_new_password_holds_for_new_clients", password_set),
    ("the_cache_port_accepts_its_password_during_an_outage", cache_login),
    ("odd_transactions_and_scripts_get_true_errors", true_errors),
    ("an_unguarded_script_without_keys_is_reported", unguarded),
];

/// Enough for every master to have some.
const KEYS: usize = 12;

fn keys(prefix: &str) -> String {
    let keys: Vec<String> = (0..KEYS).map(|nth| format!("{prefix}:{nth}")).collect();
    keys.join(" ")
}

/// Three masters with the keys of `red` and `blue`, whose values are their colours, and a user for each.
fn tenants() -> Result<(Masters, Router)> {
    let masters = Masters::start(3, &[])?;
    let router = Router::start(&binary()?, &masters.addresses, |side| side.cache_wait_ms = 600_000)?;
    let mut admin = router.open()?;
    for user in ["red", "blue"] {
        let rules = format!("on >{user}-secret ~{user}:* &{user}:* +@all -@admin -@dangerous -scan");
        admin.must(&format!("ACL SETUSER {user} {rules}"), "OK")?;
        admin.must(
            &format!("MSET {} {user}", keys(user).replace(' ', &format!(" {user} "))),
            "OK",
        )?;
    }
    Ok((masters, router))
}

fn log_in(address: &str, user: &str) -> Result<Connection> {
    let mut client = Connection::open(address)?;
    client.must(&format!("AUTH {user} {user}-secret"), "OK")?;
    Ok(client)
}

/// Scenario: Two Redis users may each use one key prefix: through the router neither can read, change or subscribe to
/// the other's data.
fn prefixes(_: &World) -> Result<()> {
    let (_masters, router) = tenants()?;
    let (mut admin, mut blue) = (router.open()?, log_in(&router.store, "blue")?);
    let (own, foreign) = (keys("red"), keys("blue"));
    for address in [&router.store, &router.cache] {
        let mut red = log_in(address, "red")?;
        red.must(&format!("MGET {own}"), &["red"; KEYS].join(" "))?;
        for command in [
            "GET blue:0",
            &format!("MGET {own} blue:0"),
            &format!("EXISTS {own} {foreign}"),
            &format!("DEL {foreign}"),
            "MSET red:new 1 blue:0 stolen",
            "EVAL return(redis.call('get',KEYS[1])) 1 blue:0",
            "BLPOP blue:queue 0",
            "WATCH blue:0",
            "KEYS *",
            "SCAN 0",
            "FLUSHALL",
            "PUBLISH blue:news forged",
        ] {
            red.must_fail(command, "NOPERM")?;
        }
        for first in ["UNWATCH", "WATCH red:{t}"] {
            red.must(first, "OK")?;
            red.send(&["MULTI", "SET red:{t} 1", "SET blue:{t} 1"])?;
            (0..3).try_for_each(|_| red.reply().map(drop))?;
            red.must_fail("EXEC", "NOPERM")?;
        }
        blue.must(&format!("MGET {foreign}"), &["blue"; KEYS].join(" "))?;
        admin.must("EXISTS red:{t} blue:{t}", "0")?;
    }
    // Each slot of a split command stands alone.
    admin.must("GET red:new", "1")?;

    let mut red = log_in(&router.store, "red")?;
    for command in ["SUBSCRIBE red:news blue:news", "PSUBSCRIBE *", "SSUBSCRIBE blue:news"] {
        red.must_fail(command, "NOPERM")?;
        red.must("GET red:0", "red")?;
    }
    red.must("SUBSCRIBE red:news", "subscribe red:news 1")?;
    red.must_fail("SUBSCRIBE red:news blue:news", "NOPERM")?;
    admin.call("PUBLISH blue:news secret")?;
    admin.call("PUBLISH red:news hello")?;
    ensure!(red.reply()? == "message red:news hello");
    red.must("UNSUBSCRIBE", "unsubscribe red:news 0")?;

    // Redis does not filter names by a user's patterns.
    admin.must("ACL SETUSER red +keys +scan", "OK")?;
    red.must("KEYS blue:0", "blue:0")?;
    let (mut cursor, mut found) = ("0".to_owned(), Vec::new());
    loop {
        let reply = red.call(&format!("SCAN {cursor} MATCH *:? COUNT 100"))?;
        let mut words = reply.split_whitespace().map(str::to_owned);
        cursor = words.next().unwrap_or_default();
        found.extend(words);
        if cursor == "0" {
            break;
        }
    }
    ensure!(found.len() == 20, "{found:?}");
    Ok(())
}

/// The client must receive the error `code` and then be disconnected.
fn must_end(mut listener: Connection, code: &str) -> Result<()> {
    let reply = listener.reply()?;
    ensure!(reply.starts_with(code), "{reply}");
    let after = listener.call("PING");
    ensure!(after.is_err(), "the connection is open: {after:?}");
    Ok(())
}

/// Scenario: A Redis user loses a prefix, a channel and a password, and is deleted, while its clients share connections: each change counts, and only for that user.
fn changed(_: &World) -> Result<()> {
    let (masters, router) = tenants()?;
    let mut admin = router.open()?;
    let (mut red, mut blue) = (log_in(&router.store, "red")?, log_in(&router.store, "blue")?);
    let (mut news, mut more) = (log_in(&router.store, "red")?, log_in(&router.store, "red")?);
    news.must("SUBSCRIBE red:news", "subscribe red:news 1")?;
    more.must("SUBSCRIBE red:more", "subscribe red:more 1")?;
    let all = format!("EXISTS {}", keys("red"));
    red.must(&all, &KEYS.to_string())?;

    admin.must("ACL SETUSER red resetkeys ~red:0 resetchannels &red:more", "OK")?;
    red.must("GET red:0", "red")?;
    (1..KEYS).try_for_each(|nth| red.must_fail(&format!("GET red:{nth}"), "NOPERM"))?;
    must_end(news, "-NOPERM")?;

    admin.must("ACL SETUSER red ~red:* resetpass >another", "OK")?;
    router.open()?.must_fail("AUTH red red-secret", "WRONGPASS")?;
    red.must_fail("AUTH red red-secret", "WRONGPASS")?;
    red.must("AUTH red another", "OK")?;
    red.must(&all, &KEYS.to_string())?;

    admin.must("ACL DELUSER red", "1")?;
    (0..KEYS).try_for_each(|nth| red.must_fail(&format!("GET red:{nth}"), "WRONGPASS"))?;
    must_end(more, "-WRONGPASS")?;
    for nth in 0..masters.addresses.len() {
        let mut master = masters.open(nth)?;
        until("no connection of the user", || {
            Ok(master.clients(|line| line.contains("user=red"))?.is_empty())
        })?;
    }
    blue.must(&format!("EXISTS {}", keys("blue")), &KEYS.to_string())
}

/// New clients must not use the shared connections that were opened before the password was set.
///
/// Scenario: A Redis Cluster gets a password while clients use the router. No new client gets in without it.
fn password_set(_: &World) -> Result<()> {
    let (masters, router) = tenants()?;
    // Some for each thread of the router.
    let clients = || (0..KEYS).map(|_| router.open()).collect::<Result<Vec<_>>>();
    let mut before = clients()?;
    before
        .iter_mut()
        .try_for_each(|client| client.must("GET red:0", "red"))?;
    (0..3).try_for_each(|nth| masters.open(nth)?.must("CONFIG SET requirepass new", "OK"))?;
    for mut client in clients()? {
        client.must_fail("GET red:0", "NOAUTH")?;
        client.must("AUTH new", "OK")?;
        client.must("GET red:0", "red")?;
    }
    Ok(())
}

/// Scenario: Triton starts while Redis is down: the cache port accepts the router's own password, and no other.
fn cache_login(_: &World) -> Result<()> {
    let masters = Masters::start(3, &[])?;
    let set_user =
        |rules: &str| (0..3).try_for_each(|nth| masters.open(nth)?.must(&format!("ACL SETUSER own {rules}"), "OK"));
    set_user("on >own-secret ~* +@all")?;
    let password = tempfile::NamedTempFile::new()?;
    std::fs::write(password.path(), "own-secret\n")?;
    let router = Router::start(&binary()?, &masters.addresses, |side| {
        side.user = Some("own".to_owned());
        side.password_file = Some(password.path().to_owned());
    })?;
    set_user("off")?;
    until("a live server's refusal", || {
        Ok(Connection::open(&router.cache)?
            .must_fail("AUTH own own-secret", "WRONGPASS")
            .is_ok())
    })?;
    drop(masters);
    log_in(&router.cache, "own")?.must("PING triton", "triton")?;
    for command in ["AUTH own other", "AUTH own-secret"] {
        Connection::open(&router.cache)?.must_fail(command, "CLUSTERDOWN")?;
    }
    Ok(())
}

/// Scenario: A transaction selects another database, its user may not run `MULTI`, a script's error looks like a redirection: nothing runs twice or unannounced.
fn true_errors(_: &World) -> Result<()> {
    let (_masters, router) = tenants()?;
    let mut admin = router.open()?;
    admin.must("MULTI", "OK")?;
    admin.must_fail("SELECT 1", "ERR")?;
    admin.must_fail("EXEC", "EXECABORT")?;
    admin.must("SELECT 0", "OK")?;
    for code in [
        "MOVED",
        "ASK",
        "TRYAGAIN",
        "CLUSTERDOWN",
        "LOADING",
        "MASTERDOWN",
        "READONLY",
    ] {
        let script = r"redis.call('incr',KEYS[1]);return(redis.error_reply(KEYS[1]..'\032mine'))";
        admin.must(&format!("EVAL {script} 1 {code}"), &format!("-{code} mine"))?;
        admin.must(&format!("GET {code}"), "1")?;
    }
    admin.must("ACL SETUSER red -@transaction", "OK")?;
    let mut red = log_in(&router.store, "red")?;
    red.must("MULTI", "OK")?;
    red.must("INCR red:count", "QUEUED")?;
    red.must_fail("EXEC", "UNCERTAIN")?;
    red.must("GET red:count", "1")
}

/// Scenario: On a site from before `keyless_scripts: guard`, a Redis script that declares no keys still runs, and `doctor`
/// names the setting.
fn unguarded(world: &World) -> Result<()> {
    Connection::open(&world.router()?)?.must("EVAL return\t#redis.call('KEYS','absent:*') 0", "0")?;
    world.until("the finding `router.scripts`", || {
        let findings = world.output_of("--json doctor")?;
        Ok(findings.contains("router.scripts") && findings.contains("keyless_scripts: guard"))
    })
}
