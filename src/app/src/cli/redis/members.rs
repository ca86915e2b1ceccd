//! `redis add` and `redis remove`: servers come to a cluster and leave it while clients are served.

use std::collections::BTreeMap;

use clap::Args;
use quorate_model::redis::{NodeId, Policy, Sight, Sights, Step, View};
use quorate_planner::redis::{dismiss, emptied, follow, invite, outsider, rebalance, replaced_by, vacate};
use quorate_redis::{AskError, Client};
use tokio::time::sleep;

use super::slots::carry;
use super::target::{find_node, known_address};
use super::{SETTLING, START_PAUSE, STARTS_MAX, Target, done, look, mend, show};
use crate::output::{Console, Exit, Problem};

/// Looks at a new replica that neither copies nor has copied: ten seconds.
const COPY_LOOKS_MAX: u32 = 50;

/// A server that joins.
#[derive(Debug, Args)]
pub(super) struct AddOptions {
    /// `host:port` of an empty server that runs with `cluster-enabled yes`
    #[arg(value_name = "NEW")]
    new: String,
    #[command(flatten)]
    pub(super) target: Target,
    /// Make it a master, and give it its share of the slots
    #[arg(long)]
    master: bool,
    /// The master that it follows [default: the one that lacks replicas most]
    #[arg(long, value_name = "NODE", conflicts_with = "master")]
    replica_of: Option<String>,
    /// Empty it first. It must not be a member of the cluster; all that it has is lost
    #[arg(long)]
    delete_its_data: bool,
    /// Only show what would be done
    #[arg(long)]
    dry_run: bool,
}

/// A server that leaves.
#[derive(Debug, Args)]
pub(super) struct RemoveOptions {
    /// Its address, or the beginning of its name
    #[arg(value_name = "NODE")]
    node: String,
    #[command(flatten)]
    pub(super) target: Target,
    /// Only show what would be done
    #[arg(long)]
    dry_run: bool,
}

fn refused(why: String) -> anyhow::Error {
    Problem::new(why, "`quorate redis check` shows the cluster")
        .exiting(Exit::Refused)
        .into()
}

/// Takes an empty server in.
pub(super) async fn add(console: Console, mut options: AddOptions) -> anyhow::Result<Exit> {
    let client = options.target.client()?;
    let mut seeds = options.target.nodes.clone();
    seeds.push(options.new.clone());
    let (mut sights, _) = look(&client, &seeds).await?;
    options.new = known_address(&sights, &options.new);
    if options.delete_its_data {
        let keys = outsider(&sights, &options.new).map_err(refused)?;
        admission(&emptied(&sights, &options.new), &options).map_err(refused)?;
        if options.dry_run {
            console.line(format_args!(
                "{} loses its {keys} keys, and then joins as an empty server does",
                options.new
            ));
            return Ok(Exit::Ok);
        }
        client.peer(&options.new).await?.empty().await?;
        console.remark(format_args!("{} is empty: its {keys} keys are gone", options.new));
        (sights, _) = look(&client, &seeds).await?;
    }
    let (node, mut steps, follows) = admission(&sights, &options).map_err(refused)?;
    if options.dry_run {
        if !options.master {
            steps.push(follows);
        }
        tell(console, &steps)?;
        if !console.json {
            console.line("it gets the ACL users that it lacks");
        }
        if options.master && !console.json {
            console.line("then it gets its share of the slots, as `quorate redis rebalance` would give it");
        }
        return Ok(Exit::Ok);
    }
    copy_users(console, &client, &options.new, &sights).await;
    carry_out(console, &client, &steps, &sights).await?;
    let sights = known(&client, &seeds, &node).await?;
    if options.master {
        return carry(console, &client, &seeds, false, |sights| {
            rebalance(sights, &BTreeMap::new())
        })
        .await;
    }
    carry_out(console, &client, &[follows], &sights).await?;
    copied(&client, &seeds, &node).await?;
    finish(console, &client, &seeds).await
}

/// The new server's name, the steps by which it joins, and the one by which it then follows a master.
fn admission(sights: &Sights, options: &AddOptions) -> Result<(NodeId, Vec<Step>, Step), String> {
    let steps = invite(sights, &options.new)?;
    let node = find_node(sights, &options.new)?;
    let master = options.replica_of.as_ref().map(|name| find_node(sights, name));
    let follows = follow(sights, &node, master.transpose()?.as_ref())?;
    Ok((node, steps, follows))
}

/// Gives a new server the ACL users of a master, before any client is sent there. An account without `ACL` may still add servers.
async fn copy_users(console: Console, client: &Client, new: &str, sights: &Sights) {
    let has_slots =
        |sight: &Sight| matches!(sight, Sight::Answers(view) if view.own().is_some_and(|own| !own.slots.is_empty()));
    let Some((master, _)) = sights.iter().find(|(_, sight)| has_slots(sight)) else {
        return;
    };
    let copying = async {
        let mut server = client.peer(new).await?;
        let names = server.copy_users(&mut client.peer(master).await?).await?;
        Ok::<_, AskError>((server, names))
    };
    match copying.await {
        Ok((_, names)) if names.is_empty() => {}
        Ok((mut server, names)) => {
            console.remark(format_args!(
                "{new} gets the ACL users {} of {master}",
                names.join(", ")
            ));
            if server.save_users().await.is_err() && !client.parent(new).await.is_some_and(|it| it.is_there) {
                console.remark("warning: `ACL SAVE` failed there: put them into its configuration, or it forgets them at its restart");
            }
        }
        Err(error) => console.remark(format_args!(
            "warning: the ACL users of {master} were not copied ({}): make them at {new} yourself",
            quorate_api::chain(&error)
        )),
    }
}

/// Lets a server go: its slots move first, its replicas follow others.
pub(super) async fn remove(console: Console, options: RemoveOptions) -> anyhow::Result<Exit> {
    let client = options.target.client()?;
    let (sights, _) = look(&client, &options.target.nodes).await?;
    let node = find_node(&sights, &options.node).map_err(refused)?;
    let shifts = vacate(&sights, &node);
    // A node that is dead has nothing that could move, and its slots are somebody else's by now.
    let answers = |sight: &Sight| matches!(sight, Sight::Answers(view) if view.id == node);
    let has_slots = match &shifts {
        Ok(shifts) => !shifts.is_empty(),
        Err(_) => sights.values().any(answers),
    };
    let mut seeds: Vec<String> = sights.keys().cloned().collect();
    if options.dry_run && has_slots {
        let told = carry(console, &client, &seeds, true, |sights| vacate(sights, &node)).await?;
        if !console.json {
            console.line("then it is emptied, its replicas follow others, and all forget it");
        }
        return Ok(told);
    }
    if has_slots {
        carry(console, &client, &seeds, false, |sights| vacate(sights, &node)).await?;
    }
    let before = sights;
    let (sights, found) = look(&client, &seeds).await?;
    if let Some(successor) = replaced_by(&before, &sights, &node).filter(|_| has_slots) {
        let what = format!("{successor} has taken over from {node} meanwhile, and has the rest of its slots");
        let remedy = format!("`quorate redis remove {successor}`, and then this command again");
        return Err(Problem::new(what, remedy).exiting(Exit::Refused).into());
    }
    let steps = dismiss(&sights, &node).map_err(refused)?;
    if let Some(shard) = found
        .shards
        .iter()
        .find(|shard| matches!(&shard.replicas[..], [(only, _)] if *only == node))
    {
        console.remark(format_args!(
            "warning: it is the only replica of slots {}; `quorate redis add` gives them another",
            shard.slots
        ));
    }
    if options.dry_run {
        tell(console, &steps)?;
        return Ok(Exit::Ok);
    }
    let dismissed = carry_out(console, &client, &steps, &sights).await;
    super::warn_of_conflicts(&client, |line| console.remark(line));
    dismissed?;
    let left = |address: &String| sights.get(address).is_none_or(|sight| !answers(sight));
    seeds.retain(left);
    console.remark(format_args!("{} is out of the cluster: stop its server", options.node));
    finish(console, &client, &seeds).await
}

fn tell(console: Console, steps: &[Step]) -> anyhow::Result<()> {
    if console.json {
        return console.document(&steps);
    }
    steps.iter().for_each(|step| console.line(step));
    Ok(())
}

async fn carry_out(console: Console, client: &Client, steps: &[Step], sights: &Sights) -> anyhow::Result<()> {
    for step in steps {
        client.carry_out(step, sights).await.map_err(|error| {
            Problem::new(
                format!("{step}: it did not"),
                "`quorate redis fix` mends what is half done",
            )
            .because(error)
        })?;
        console.remark(step);
    }
    Ok(())
}

/// Waits until a node and all others know each other, and it serves.
async fn known(client: &Client, seeds: &[String], node: &NodeId) -> anyhow::Result<Sights> {
    for _ in 0..STARTS_MAX {
        let sights = client.look(seeds).await;
        if is_known(&sights, node) {
            return Ok(sights);
        }
        sleep(START_PAUSE).await;
    }
    let remedy = "see whether the nodes reach each other's bus port, which is 10000 above the port for clients";
    Err(Problem::new(format!("{node} and the others do not get to know each other"), remedy).into())
}

/// Among the addresses may be servers that were taken out, or that are to join later: they know nobody.
fn is_known(sights: &Sights, node: &NodeId) -> bool {
    let members = || {
        sights.values().filter_map(|sight| match sight {
            Sight::Answers(view) if view.nodes.len() > 1 => Some(view),
            _ => None,
        })
    };
    let knows = |view: &View, id: &NodeId| view.nodes.get(id).is_some_and(|line| !line.handshake);
    let new = members().find(|view| view.id == *node && view.ok);
    new.is_some_and(|new| members().all(|member| knows(member, node) && knows(new, &member.id)))
}

/// Waits until a new replica has what its master has.
async fn copied(client: &Client, seeds: &[String], node: &NodeId) -> anyhow::Result<()> {
    let mut looks = 0;
    loop {
        let sights = client.look(seeds).await;
        let view = sights.values().find_map(|sight| match sight {
            Sight::Answers(view) if view.id == *node => Some(&view.replication),
            _ => None,
        });
        match view {
            Some(replication) if replication.link_up => return Ok(()),
            // A first copy takes as long as it takes.
            Some(replication) if replication.syncing => looks = 0,
            _ => looks += 1,
        }
        if looks > COPY_LOOKS_MAX {
            let what = format!("{node} belongs to the cluster, and copies nothing from its master");
            let remedy =
                "see its log: with a password it needs `masterauth`, and `masteruser` if that is not `default`";
            return Err(Problem::new(what, remedy).into());
        }
        sleep(START_PAUSE).await;
    }
}

/// Looks once all have heard of it.
async fn finish(console: Console, client: &Client, seeds: &[String]) -> anyhow::Result<Exit> {
    sleep(SETTLING).await;
    let (found, _) = mend(client, seeds, Policy::Store, |line| console.remark(line)).await?;
    show(console, &found)?;
    Ok(done(&found))
}
