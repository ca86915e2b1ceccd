//! `storage policy`: how many copies buckets shall have.

use clap::{Args, ValueEnum};
use quorate_api::clock::Clock;
use quorate_model::seaweedfs::{
    Apart, COPIES_MAX, Placement, Policies, Policy, Step, Topology, collection_of, label, path_of,
};
use quorate_planner::seaweedfs::{Compared, Limits, examine, rules, writable};
use quorate_seaweedfs::{Client, Wishes};
use serde_json::json;

use super::survey::estimate;
use super::target::{Target, topology};
use crate::output::{Console, Exit, Problem, Tone, table};

/// What a bucket shall have.
#[derive(Debug, Args)]
pub(super) struct PolicyOptions {
    #[command(flatten)]
    pub(super) target: Target,
    /// The bucket to set, or a folder of the filers outside the buckets such as /data/logs; without it all are shown
    #[arg(value_name = "BUCKET|PATH", requires = "change")]
    bucket: Option<String>,
    /// Copies of everything, as long as there are servers for them
    #[arg(long, value_name = "N", requires = "bucket", group = "change")]
    copies: Option<usize>,
    /// With fewer nothing is written [default: 1 less than --copies, but 1 at least]
    #[arg(long, value_name = "N", requires = "copies")]
    minimum: Option<usize>,
    /// What no two copies share
    #[arg(long, value_enum, default_value_t, requires = "copies")]
    apart: ApartOption,
    /// How long a server may be away before the bucket's volumes are copied [default: the supervisors' `grace_s`]
    #[arg(long, value_name = "SECONDS", requires = "copies")]
    grace: Option<u32>,
    /// Most that one copy of its volumes takes, in MiB a second; 0: no limit [default: the supervisors' `rate_mib`]
    #[arg(long, value_name = "MIB", requires = "copies")]
    rate: Option<u32>,
    /// Let the masters' default hold again
    #[arg(long, requires = "bucket", group = "change")]
    remove: bool,
    /// Only show what would change
    #[arg(long, requires = "bucket")]
    dry_run: bool,
}

#[derive(Debug, Clone, Copy, Default, ValueEnum)]
enum ApartOption {
    /// A server; they stand in different racks where they can
    #[default]
    Servers,
    /// A rack
    Racks,
    /// A data centre
    Centers,
}

impl From<ApartOption> for Apart {
    fn from(option: ApartOption) -> Self {
        match option {
            ApartOption::Servers => Self::Servers,
            ApartOption::Racks => Self::Racks,
            ApartOption::Centers => Self::Centers,
        }
    }
}

/// Shows the policies, or sets one.
pub(super) async fn policy(console: Console, options: PolicyOptions) -> anyhow::Result<Exit> {
    let collection = options.bucket.as_deref().map(collection).transpose()?;
    let wanted = wanted(&options)?;
    let client = options.target.client();
    let topology = topology(&client).await?;
    let wishes = client.wishes().await.map_err(no_filer)?;
    let Some(bucket) = &collection else {
        show(console, &topology, &wishes)?;
        return Ok(Exit::Ok);
    };
    if wanted.is_some() {
        check_path(&client, bucket).await?;
    }
    let name = label(bucket);
    let mut policies = wishes.policies;
    match wanted {
        Some(policy) => drop(policies.insert(bucket.clone(), policy)),
        // A removal that was broken off has left the rule.
        None if policies.remove(bucket).is_none() && client.rule(bucket).await.map_err(no_filer)?.is_none() => {
            let what = format!("{name} has no policy");
            return Err(Problem::usage(what, "`quorate storage policy` without a name shows all").into());
        }
        None => {}
    }
    let rule = rules(&topology, &policies).remove(bucket);
    if let Some((rule, policy)) = rule.zip(wanted)
        && !writable(&topology, bucket, rule)
    {
        let (least, apart) = (policy.minimum, policy.apart);
        let what = format!("nothing could be written to {name}: {least} copies on different {apart} have no place now");
        return Err(Problem::usage(
            what,
            "start more volume servers, raise `-max` of those without free slots, or have a lower --minimum or another --apart",
        )
        .into());
    }
    let mut volumes = topology.servers.values().flat_map(|server| server.volumes.values());
    if wanted.is_some() && !volumes.any(|volume| volume.collection == *bucket) {
        console.remark(format_args!(
            "{name} has no volumes yet: check the name if it should have data"
        ));
    }
    if options.dry_run {
        tell(console, bucket, rule, &topology, &policies)?;
        return Ok(Exit::Ok);
    }
    let unix_s = i64::try_from(Clock.unix().0 / 1000).unwrap_or_default();
    client.set_policies(&policies, unix_s).await.map_err(no_filer)?;
    set(&client, bucket, rule, unix_s).await?;
    let wishes = client.wishes().await.map_err(no_filer)?;
    show(console, &topology, &wishes)?;
    if let Some(few) = below_the_others(&topology, bucket, rule) {
        console.remark(few);
    }
    if path_of(bucket).is_some() && rule.is_some() {
        console.remark(format_args!(
            "files that were in {name} before it had a policy keep their copies until they are written again"
        ));
    }
    Ok(Exit::Ok)
}

/// A warning if data of a bucket has fewer copies than that of the others, now or from now on.
fn below_the_others(topology: &Topology, bucket: &str, rule: Option<Placement>) -> Option<String> {
    let volumes = || {
        let servers = topology.servers.values();
        servers.flat_map(|server| server.volumes.values())
    };
    let name = label(bucket);
    let others = volumes().filter(|volume| volume.collection != bucket);
    let usual = others.map(|volume| volume.placement.copies()).max()?;
    if let Some(rule) = rule {
        let copies = rule.copies();
        let risk = if copies == 1 {
            ": a lost server can take it along"
        } else {
            ""
        };
        return (copies < usual).then(|| {
            format!("warning: new data of {name} gets {copies} copies, that of other buckets up to {usual}{risk}")
        });
    }
    let all = topology.volumes().into_iter().filter_map(|id| topology.volume(id));
    let few = all
        .filter(|volume| volume.collection == bucket && volume.placement.copies() < usual)
        .count();
    (few > 0).then(|| {
        format!(
            "warning: {few} volumes of {name} keep fewer copies than those of other buckets. To complete them: \
             `quorate storage policy {name} --copies {usual}`, and take the policy away once they are"
        )
    })
}

fn no_filer(error: quorate_seaweedfs::Error) -> anyhow::Error {
    let remedy = "the filers keep the rules for buckets: start one; `quorate storage check` needs none";
    Problem::new("no filer tells or takes the rules for buckets", remedy)
        .because(error)
        .into()
}

async fn set(client: &Client, bucket: &str, rule: Option<Placement>, unix_s: i64) -> anyhow::Result<()> {
    let rules = [(bucket.to_owned(), rule)].into();
    client.set_rules(&rules, unix_s).await.map_err(|error| {
        let remedy = match rule {
            Some(_) => "it is kept, and the supervisors try again; without them repeat the command",
            None => "repeat the command",
        };
        Problem::new("the policy has no effect yet", remedy)
            .because(error)
            .into()
    })
}

/// The collection of a folder, or of a bucket that is named as S3 has it.
fn collection(name: &str) -> anyhow::Result<String> {
    if name.starts_with('/') {
        let remedy = "name a folder below the root, with up to 100 letters, digits and `/._-`";
        return collection_of(name)
            .ok_or_else(|| Problem::usage(format!("`{name}` cannot have a policy"), remedy).into());
    }
    let good = |byte: u8| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'.');
    let whole = name.bytes().all(good) && !name.starts_with('.') && !name.contains("..");
    if whole && (3..=63).contains(&name.len()) {
        return Ok(name.to_owned());
    }
    let remedy = "buckets have 3 to 63 of a-z, 0-9, hyphens and dots; a folder of the filers begins with `/`";
    Err(Problem::usage(format!("`{name}` is no name of a bucket"), remedy).into())
}

/// Refuses a folder whose data has a collection already.
async fn check_path(client: &Client, collection: &str) -> anyhow::Result<()> {
    let Some(path) = path_of(collection) else { return Ok(()) };
    let (buckets, present) = client.about_path(&path).await.map_err(no_filer)?;
    if path.starts_with(&buckets) || buckets.starts_with(&path) {
        let what = format!(
            "{path} cannot have a policy: buckets are in {buckets}, and uploads in parts follow only the rule of a whole bucket"
        );
        return Err(Problem::usage(what, "name the bucket, or give that data a bucket of its own").into());
    }
    if let Some(other) = present.filter(|present| present != collection) {
        let what = format!(
            "a rule in filer.conf puts {path} into the collection `{other}`, and a policy needs one of its own"
        );
        let remedy = format!("delete that rule in `weed shell`: `fs.configure -locationPrefix {path} -delete -apply`");
        return Err(Problem::usage(what, remedy).into());
    }
    Ok(())
}

/// None takes the policy away.
fn wanted(options: &PolicyOptions) -> anyhow::Result<Option<Policy>> {
    let Some(copies) = options.copies else { return Ok(None) };
    let minimum = options.minimum.unwrap_or_else(|| copies.saturating_sub(1).max(1));
    let policy = Policy {
        copies,
        minimum,
        apart: options.apart.into(),
        grace_s: options.grace,
        rate_mib: options.rate,
    };
    let possible = |copies: usize| policy.placements(copies).next().is_some();
    if (1..=COPIES_MAX).contains(&copies) && (1..=copies).contains(&minimum) && possible(copies) && possible(minimum) {
        return Ok(Some(policy));
    }
    if copies > 0 && !(1..=copies).contains(&minimum) {
        let what = format!("--minimum {minimum} does not fit --copies {copies}");
        return Err(Problem::usage(what, "the minimum is 1 at least, and no higher than the copies").into());
    }
    let what = format!("SeaweedFS cannot have {copies} copies on different {}", policy.apart);
    let remedy = format!("have 1 to {COPIES_MAX}; in different data centres 3 at most");
    Err(Problem::usage(what, remedy).into())
}

/// What would change, and how much would be copied.
fn tell(
    console: Console,
    bucket: &str,
    rule: Option<Placement>,
    topology: &Topology,
    policies: &Policies,
) -> anyhow::Result<()> {
    let found = examine(topology, policies, &Compared::default());
    let steps = found.troubles.iter().flat_map(|trouble| &trouble.steps);
    let is_own = |step: &&Step| topology.volume(step.volume()).is_some_and(|it| it.collection == bucket);
    let raises: Vec<&Step> = steps
        .filter(|step| matches!(step, Step::Raise { .. }) && is_own(step))
        .collect();
    let bytes: u64 = raises.iter().map(|step| step.bytes()).sum();
    let (seconds, in_words) = estimate(&raises, |step| {
        Limits::new(0, 0).of(step, topology, policies).bytes_per_second
    });
    let wanted = policies.get(bucket).map_or(0, |policy| policy.copies);
    let volumes = topology.volumes().into_iter().filter_map(|id| topology.volume(id));
    let below = volumes.filter(|it| it.collection == bucket && it.placement.copies() < wanted);
    let (name, waiting) = (label(bucket), below.count().saturating_sub(raises.len()));
    if console.json {
        return console.document(&json!({
            "bucket": name, "replication": rule.map(|rule| rule.to_string()), "volumes": raises.len(), "bytes": bytes,
            "repair_s": seconds, "volumes_waiting": waiting,
        }));
    }
    match rule {
        Some(rule) => console.line(format_args!(
            "new data of {name} would get {} copies ({rule})",
            rule.copies()
        )),
        None => console.line(format_args!(
            "new data of {name} would get as many copies as the masters' default says"
        )),
    }
    console.line(format_args!(
        "{} volumes would get further copies: {in_words}",
        raises.len()
    ));
    if waiting > 0 {
        console.line(format_args!(
            "{waiting} would wait for them: for a server with room, or for their own repair"
        ));
    }
    Ok(())
}

fn show(console: Console, topology: &Topology, wishes: &Wishes) -> anyhow::Result<()> {
    let volumes = |bucket: &str| {
        let volumes = topology.volumes().into_iter();
        let copies = volumes.filter(|id| topology.copies(*id).any(|(_, _, volume)| volume.collection == bucket));
        copies.map(|id| topology.copies(id).count()).collect::<Vec<_>>()
    };
    let rule = |bucket: &String| wishes.rules.get(bucket).cloned().flatten();
    if console.json {
        let one = |(bucket, policy): (&String, &Policy)| {
            json!({
                "bucket": label(bucket), "copies": policy.copies, "minimum": policy.minimum, "apart": policy.apart,
                "grace_s": policy.grace_s, "rate_mib": policy.rate_mib,
                "replication": rule(bucket), "copies_of_volumes": volumes(bucket),
            })
        };
        return console.document(&wishes.policies.iter().map(one).collect::<Vec<_>>());
    }
    if wishes.policies.is_empty() {
        console.line("no bucket has a policy: all get as many copies as the masters' default says");
        return Ok(());
    }
    let rows = wishes.policies.iter().map(|(bucket, policy)| {
        let (volumes, rule) = (volumes(bucket), rule(bucket));
        let enough = volumes.iter().filter(|copies| **copies >= policy.copies).count();
        let tone = |good: bool| if good { Tone::Good } else { Tone::Middling };
        let gets = match rule.and_then(|rule| rule.parse().ok()).map(Placement::from_number) {
            Some(rule) if !writable(topology, bucket, rule) => (format!("no place ({rule})"), Tone::Bad),
            Some(rule) => (
                format!("{} copies ({rule})", rule.copies()),
                tone(rule.copies() >= policy.copies),
            ),
            None => ("default".to_owned(), tone(false)),
        };
        vec![
            (label(bucket), Tone::Strong),
            (policy.copies.to_string(), Tone::Plain),
            (policy.minimum.to_string(), Tone::Plain),
            (policy.apart.to_string(), Tone::Plain),
            (or_default(policy.grace_s, "s"), Tone::Plain),
            (or_default(policy.rate_mib, "MiB/s"), Tone::Plain),
            gets,
            (format!("{enough} of {}", volumes.len()), tone(enough == volumes.len())),
        ]
    });
    let head = [
        "bucket",
        "copies",
        "minimum",
        "on different",
        "grace",
        "rate",
        "new data gets",
        "volumes with all copies",
    ];
    console.line(table(console, &head, rows.collect()));
    Ok(())
}

fn or_default(number: Option<u32>, unit: &str) -> String {
    number.map_or_else(|| "default".to_owned(), |number| format!("{number} {unit}"))
}
