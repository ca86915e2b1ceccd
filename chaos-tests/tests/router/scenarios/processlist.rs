//! `SHOW PROCESSLIST` lists every statement, and `KILL` takes the ids that it lists.

use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use quorate_chaos::wire::{Session, caps, command};

use super::between::until;
use crate::Case;
use crate::world::{GUEST, PASSWORD, USER, World};

pub(super) const CASES: &[Case] = &[
    ("any_listed_statement_can_be_killed_through_any_router", listed),
    ("the_ids_of_information_schema_can_be_killed", information_schema),
    ("the_process_list_shows_each_visible_session_once", sessions),
];

/// Starts a statement that runs until it is killed, and returns its text.
fn start(session: &mut Session, place: &str, mark: usize) -> Result<String> {
    let sql = format!("/* quorate route to {place} */ SELECT SLEEP(3600), {mark}");
    session.send(command::QUERY, sql.as_bytes())?;
    Ok(sql)
}

fn listed_id(session: &mut Session, sql: &str) -> Result<String> {
    until(sql, || {
        let rows = session.rows("SHOW FULL PROCESSLIST")?;
        let row = rows.into_iter().find(|row| row[7].as_deref() == Some(sql));
        Ok(row.and_then(|row| row[0].clone()))
    })
}

fn listed(world: &World) -> Result<()> {
    let mut places: Vec<String> = world.replicas()?.iter().map(|node| format!("node {node}")).collect();
    places.push("primary".to_owned());
    for (mark, (router, place)) in ["r1", "r2"]
        .into_iter()
        .flat_map(|it| places.iter().map(move |place| (it, place)))
        .enumerate()
    {
        let address = world.router(router)?.rw;
        let (mut victim, mut operator) = (world.session()?, Session::open(&World::login(&address))?);
        let id = listed_id(&mut operator, &start(&mut victim, place, mark)?)?;
        ensure!((id == victim.id.to_string()) == (router == "r1"), "{id} at {router}");
        let mut guest = World::login(&address);
        guest.user = GUEST.to_owned();
        let error = Session::open(&guest)?.refused(&format!("KILL {id}"))?;
        ensure!(
            error.text == format!("#HY000You are not owner of thread {id}"),
            "{error}"
        );
        operator.run(&format!("KILL QUERY {id}"))?;
        ensure!(
            victim.reply()?.error().is_some_and(|error| error.code == 1317),
            "{place}"
        );

        let sql = start(&mut victim, place, mark + 100)?;
        let id = listed_id(&mut operator, &sql)?;
        let admin = |arguments: &[&str]| -> Result<String> {
            let (host, port) = address.rsplit_once(':').context("no port")?;
            let mut tool = Command::new("mariadb-admin");
            tool.args(["--no-defaults", "-v", "-h", host, "-P", port, "-u", USER]);
            let output = tool.args(arguments).env("MYSQL_PWD", PASSWORD).output()?;
            ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
            Ok(String::from_utf8(output.stdout)?)
        };
        ensure!(
            admin(&["processlist"])?
                .lines()
                .any(|line| line.contains(&id) && line.contains(&sql))
        );
        admin(&["kill", &id])?;
        ensure!(
            victim.reply().map_or(true, |reply| reply.error().is_some()),
            "{place}: not killed"
        );
        ensure!(victim.value("SELECT 1").is_err(), "{place}: the session lives");
    }
    Ok(())
}

fn information_schema(world: &World) -> Result<()> {
    let (mut victim, mut operator) = (world.session()?, world.session()?);
    for (mark, (column, kill)) in [("id", "KILL QUERY"), ("query_id", "KILL QUERY ID")]
        .into_iter()
        .enumerate()
    {
        let sql = start(&mut victim, "primary", mark)?;
        let find = format!("SELECT {column} FROM information_schema.processlist WHERE info = '{sql}'");
        let id = until(&sql, || {
            Ok(operator.rows(&find)?.pop().and_then(|mut row| row.pop()?))
        })?;
        operator.run(&format!("{kill} {id}"))?;
        ensure!(
            victim.reply()?.error().is_some_and(|error| error.code == 1317),
            "{kill}"
        );
    }
    Ok(())
}

fn sessions(world: &World) -> Result<()> {
    let admin = Session::open(&world.as_admin(world.through()?)?)?;
    let mut idle = world.session()?;
    idle.run("/* quorate route to replica */ SELECT 1")?;
    for flags in [0, caps::DEPRECATE_EOF | caps::CACHE_METADATA | caps::EXTENDED_METADATA] {
        let (mut through, mut around) = (world.through()?, world.around()?);
        (through.caps, around.caps) = (flags, flags);
        let mut session = Session::open(&through)?;
        let reply = session.run("SHOW PROCESSLIST")?;
        let direct = Session::open(&around)?.run("SHOW PROCESSLIST")?;
        ensure!(reply.packets[..10] == direct.packets[..10], "the columns differ");
        let commands = |id: u32| -> Vec<_> {
            let rows = reply.sets[0].rows.iter().filter(|row| row[0] == Some(id.to_string()));
            rows.filter_map(|row| row[4].as_deref()).collect()
        };
        ensure!(
            commands(session.id) == ["Query"] && commands(idle.id) == ["Sleep"],
            "{:?}",
            reply.sets
        );
        ensure!(commands(admin.id).is_empty(), "another user's session is listed");
    }
    Ok(())
}
