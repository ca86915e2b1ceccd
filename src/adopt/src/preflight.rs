//! Finds everything that would stop a migration, before anything changes.

mod occupied;
mod space;
mod values;

use std::collections::{BTreeMap, BTreeSet};

use mysql_async::Row;
use quorate_copy::{LONG, Session, definers, sample};
use serde::Serialize;

use crate::accounts::Account;
use crate::backup::backup_position;
use crate::binlog::event::Event;
use crate::binlog::position;
use crate::binlog::stream::Stream;
use crate::endpoint::Endpoint;
use crate::error::{Error, Result};
use crate::migration::Migration;
use crate::scope::{Scope, not_system};
use crate::state::{Phase, Progress, State};
use crate::topology::{is_replica, text};
use crate::{cutover, revert};

/// Variables of the source, their required values, and how to set them.
const REQUIRED: [(&str, &str, &str); 5] = [
    ("log_bin", "ON", "restart it with log_bin and binlog_format=ROW"),
    (
        "binlog_format",
        "ROW",
        "run SET GLOBAL binlog_format=ROW, put it in the option file, and reconnect all clients",
    ),
    ("log_bin_compress", "OFF", "run SET GLOBAL log_bin_compress=OFF"),
    (
        "binlog_alter_two_phase",
        "OFF",
        "run SET GLOBAL binlog_alter_two_phase=OFF",
    ),
    (
        "wsrep_on",
        "OFF",
        "other Galera nodes cannot be fenced; reduce the cluster to one stand-alone server",
    ),
];
/// Variables whose difference applications may notice.
const COMPARED: [&str; 7] = [
    "sql_mode",
    "collation_server",
    "div_precision_increment",
    "tx_isolation",
    "max_allowed_packet",
    "explicit_defaults_for_timestamp",
    "default_storage_engine",
];
const ALL: &str = "GRANT ALL PRIVILEGES ON *.* ";
const OFFLINE: &str = "or use `quorate adopt --datadir`";

/// The result of the checks. Each entry names a problem and its remedy.
#[derive(Debug, Default, Serialize)]
pub struct Preflight {
    /// These prevent the migration.
    pub obstacles: Vec<String>,
    /// These may affect applications.
    pub warnings: Vec<String>,
}

struct Server {
    session: Session,
    variables: BTreeMap<String, Option<String>>,
}

impl Server {
    async fn open(role: &str, endpoint: &Endpoint) -> Result<Self> {
        let mut session = endpoint.open(role).await?;
        let variables = session
            .all::<(String, Option<String>)>("SHOW GLOBAL VARIABLES")
            .await?
            .into_iter()
            .collect();
        Ok(Self { session, variables })
    }

    /// Empty if this version has no such variable.
    fn variable(&self, name: &str) -> &str {
        self.variables.get(name).and_then(Option::as_deref).unwrap_or_default()
    }

    /// The names of user objects in a table of `information_schema` that meet a condition.
    async fn find(&mut self, table: &str, condition: &str) -> Result<Option<String>> {
        let prefix = if table == "columns" {
            "table"
        } else {
            table.trim_end_matches('s')
        };
        let sql = format!(
            "SELECT DISTINCT CONCAT({prefix}_schema, '.', {prefix}_name) FROM information_schema.{table} WHERE {} AND {condition}",
            not_system(&format!("{prefix}_schema"))
        );
        let names: Vec<String> = self.session.all_within(LONG, &sql).await?;
        Ok((!names.is_empty()).then(|| sample(&names)))
    }
}

/// `scans` includes the checks that read rows, if a copy is to be made.
pub(crate) async fn check(migration: &Migration, scans: bool) -> Result<Preflight> {
    let mut report = Preflight::default();
    let mut tier = report.accept(open_tier(&migration.tier).await);
    let state = match &mut tier {
        Some(tier) => State::load(&mut tier.session).await?,
        None => None,
    };
    let has_cut_over = state
        .as_ref()
        .is_some_and(|state| !matches!(state.phase, Phase::Copying | Phase::Following));
    if has_cut_over || migration.back {
        if let Some(tier) = &mut tier {
            report
                .check_after_cutover(migration, &mut tier.session, &state.unwrap_or_default())
                .await;
        }
        return Ok(report);
    }
    let resumes = !migration.restart && state.as_ref().is_some_and(|state| state.phase == Phase::Following);
    let start = match (&mut tier, &migration.backup) {
        (Some(tier), _) if resumes => Some(Progress::load(&mut tier.session).await?.applied),
        (_, Some(backup)) => report.accept(backup_position(backup)),
        _ => None,
    };
    let Some(mut source) = report.accept(Server::open("source", &migration.source).await) else {
        return Ok(report);
    };
    report.check_variables(&source);
    report.accept(require_one_server(&migration.source).await);
    report.check_objects(&mut source).await?;
    let privileged = report.accept(require_privileges(&mut source.session).await).is_some();
    if privileged && source.variable("log_bin") == "ON" {
        report.check_replication(&mut source.session).await?;
        let current = position::current(&mut source.session).await?;
        report.accept(probe_binlog(&migration.source, &start.unwrap_or(current)).await);
    }
    if let Some(tier) = &mut tier {
        report.check_compatibility(&mut source, tier).await?;
        report
            .check_empty(&mut source.session, &mut tier.session, state.as_ref())
            .await?;
        if privileged {
            report
                .check_own_accounts(&mut source.session, &mut tier.session, state.as_ref())
                .await?;
            report.check_accounts(&mut source.session, &migration.tier.user).await?;
            report.check_time_zones(&mut source.session, &mut tier.session).await?;
        }
        if privileged && scans && !resumes {
            report
                .check_space(&migration.disks, &mut source.session, &mut tier.session)
                .await?;
            report
                .check_generated_columns(&mut source.session, &mut tier.session)
                .await?;
        }
    }
    Ok(report)
}

impl Preflight {
    pub(crate) fn require_clear(&self) -> Result<()> {
        if self.obstacles.is_empty() {
            Ok(())
        } else {
            Err(Error::failed(self.obstacles.join(". ")))
        }
    }

    /// Records an error as an obstacle.
    fn accept<T>(&mut self, result: Result<T>) -> Option<T> {
        result
            .map_err(|error| self.obstacles.push(format!("{error}; {}", error.remedy)))
            .ok()
    }

    /// Nothing else may delay lifting a fence or opening a server.
    async fn check_after_cutover(&mut self, migration: &Migration, tier: &mut Session, state: &State) {
        if migration.back && self.accept(revert::opened(state)).is_none() {
            return;
        }
        if state.source != migration.source.address.to_string() {
            self.obstacles
                .push(format!("this tier's cutover was from {}; omit --from", state.source));
        } else if let Phase::Done(fence) = &state.phase {
            self.accept(cutover::confirm(migration, tier, state, fence).await);
        }
        if migration.restart && !matches!(state.phase, Phase::Fencing(_)) {
            self.obstacles
                .push("the tier has opened, and --restart would delete its writes; use a new tier".to_owned());
        }
    }

    fn check_variables(&mut self, source: &Server) {
        for (name, required, remedy) in REQUIRED {
            let value = source.variable(name);
            if !value.is_empty() && value != required {
                self.obstacles.push(format!(
                    "the source has {name}={value}, but {required} is required; {remedy}"
                ));
            }
        }
    }

    async fn check_replication(&mut self, source: &mut Session) -> Result<()> {
        if is_replica(source).await? {
            self.obstacles
                .push("the source replicates from another server; name the primary, or run STOP ALL SLAVES".to_owned());
        }
        let status: Row = source.one("SHOW MASTER STATUS").await?;
        if ["Binlog_Do_DB", "Binlog_Ignore_DB"]
            .iter()
            .any(|column| !text(&status, column).is_empty())
        {
            self.obstacles
                .push("the source filters its binlog; restart it without binlog_do_db and binlog_ignore_db".to_owned());
        }
        if !source.all::<Row>("XA RECOVER").await?.is_empty() {
            self.obstacles
                .push("the source has prepared XA transactions; commit them or roll them back".to_owned());
        }
        let (_, prepared): (String, u64) = source.one("SHOW GLOBAL STATUS LIKE 'Com_xa_prepare'").await?;
        if prepared > 0 {
            self.warnings.push(format!(
                "the source has run XA PREPARE, which stops the migration; avoid it until the cutover, {OFFLINE}"
            ));
        }
        Ok(())
    }

    async fn check_objects(&mut self, source: &mut Server) -> Result<()> {
        let unlogged = |column: &str| format!("LOWER({column}) RLIKE 'sql_log_bin *:?= *(0|off|false)'");
        let refused = "set sql_log_bin=0, which the tier refuses; remove that statement";
        for (table, condition, problem) in [
            (
                "tables",
                "table_type='SYSTEM VERSIONED'",
                "are system-versioned, and their history cannot be copied; drop the versioning",
            ),
            (
                "tables",
                "engine NOT IN ('InnoDB', 'Aria', 'MyISAM', 'MEMORY', 'CSV')",
                "use an unsupported engine; convert them to InnoDB",
            ),
            (
                "tables",
                "engine IS NULL AND table_comment <> 'VIEW'",
                "cannot be opened; repair or drop them",
            ),
            (
                "columns",
                "column_type LIKE '%mariadb-5.3%' \
                 AND (table_schema, table_name) NOT IN (SELECT table_schema, table_name FROM information_schema.views)",
                "use the old temporal format; run ALTER TABLE ... FORCE",
            ),
            ("routines", unlogged("routine_definition").as_str(), refused),
            ("events", unlogged("event_definition").as_str(), refused),
            (
                "events",
                "status='ENABLED' AND @@event_scheduler <> 'ON'",
                "are enabled events that do not run, but would in the tier; disable them",
            ),
        ] {
            if let Some(names) = source.find(table, condition).await? {
                self.obstacles.push(format!("{names} {problem}, {OFFLINE}"));
            }
        }
        if source.variable("binlog_row_image") == "MINIMAL" {
            let remedy = "run SET GLOBAL binlog_row_image=FULL, put it in the option file, and reconnect all clients";
            let problem = "the source has binlog_row_image=MINIMAL, under which no sequence can be followed";
            match source.find("tables", "table_type='SEQUENCE'").await? {
                Some(names) => self.obstacles.push(format!("{problem}, such as {names}; {remedy}")),
                None => self
                    .warnings
                    .push(format!("{problem}; before you create one, {remedy}")),
            }
        }
        if let Some(names) = source.find("tables", "engine <> 'InnoDB'").await? {
            self.warnings.push(format!(
                "{names} are not transactional: a write to them during the copy or an interruption can require --restart; convert them to InnoDB"
            ));
        }
        if source
            .session
            .all::<String>("SHOW DATABASES")
            .await?
            .iter()
            .any(|name| name == "quorate")
        {
            self.obstacles
                .push("the source has a database `quorate`; move a tier with `quorate restore --new-tier`".to_owned());
        }
        Ok(())
    }

    async fn check_compatibility(&mut self, source: &mut Server, tier: &Server) -> Result<()> {
        let (old, new) = (source.variable("version"), tier.variable("version"));
        if source.session.version[..2] > tier.session.version[..2] {
            self.obstacles.push(format!(
                "the source runs {old}, which is newer than the tier's {new}; upgrade the tier"
            ));
        }
        let difference = |name: &str| {
            let (old, new) = (source.variable(name), tier.variable(name));
            (old != new).then(|| {
                format!("{name} is '{old}' on the source and '{new}' in the tier; see the agents' server.include")
            })
        };
        self.obstacles.extend(difference("lower_case_table_names"));
        self.warnings.extend(COMPARED.into_iter().filter_map(difference));
        let untrusted = "routine_type='FUNCTION' AND is_deterministic='NO' AND sql_data_access IN ('CONTAINS SQL', 'MODIFIES SQL DATA')";
        if tier.variable("log_bin_trust_function_creators") == "OFF"
            && let Some(names) = source.find("routines", untrusted).await?
        {
            self.obstacles.push(format!(
                "the functions {names} are not declared deterministic; set log_bin_trust_function_creators=1 in the agents' server.include"
            ));
        }
        Ok(())
    }

    async fn check_accounts(&mut self, source: &mut Session, administrator: &str) -> Result<()> {
        let own: String = source.one("SELECT CURRENT_USER()").await?;
        let grants: Vec<String> = source.all("SHOW GRANTS").await?;
        if !grants
            .iter()
            .any(|grant| grant.starts_with(ALL) && grant.contains(" WITH GRANT OPTION"))
        {
            self.warnings.push(format!(
                "{own} lacks GRANT OPTION, so a revert could not bring back the tier's new privileges"
            ));
        }
        let accounts = Account::read_all(source).await?;
        let known: BTreeSet<String> = accounts.iter().map(Account::name).collect();
        let mut notes: BTreeMap<&str, Vec<String>> = BTreeMap::new();
        for mut account in accounts.into_iter().filter(Account::can_log_in) {
            let found = if account.is_reserved() {
                vec!["are anonymous or reserved, and are not copied"]
            } else if account.user == administrator {
                vec!["are shadowed by the tier's administrator, which keeps its own password"]
            } else if account.name() == own {
                vec!["stay locked in the tier, because the migration uses them"]
            } else {
                account.adapt()
            };
            for note in found {
                notes.entry(note).or_default().push(account.name());
            }
        }
        for definer in definers(source).await? {
            if !known.contains(&definer) && !known.contains(&format!("{definer}@")) {
                notes
                    .entry("are definers, but do not exist; create them on the source")
                    .or_default()
                    .push(definer);
            }
        }
        self.warnings.extend(
            notes
                .iter()
                .map(|(note, names)| format!("these accounts {note}: {}", sample(names))),
        );
        Ok(())
    }
}

async fn open_tier(endpoint: &Endpoint) -> Result<Server> {
    let mut tier = Server::open("tier", endpoint).await?;
    let splits_reads = tier.session.run("SHOW QUORATE STATUS").await.is_ok();
    let managed = tier.session.run("SELECT 1 FROM quorate.epoch LIMIT 1").await.is_ok();
    if splits_reads || !managed || tier.variable("read_only") != "OFF" {
        return Err(Error::refused(
            format!("{endpoint:?} is not an administrator's connection to a router's tunnel listener"),
            "set listen.tunnel on a router, and pass that address with --to",
        ));
    }
    Ok(tier)
}

/// A migration opens several connections, and all must reach the primary.
async fn require_one_server(source: &Endpoint) -> Result<()> {
    const CONNECTIONS: usize = 8;
    let mut servers = BTreeSet::<(String, u32)>::new();
    for _ in 0..CONNECTIONS {
        servers.insert(
            source
                .open("source")
                .await?
                .one("SELECT @@hostname, @@GLOBAL.server_id")
                .await?,
        );
    }
    if servers.len() == 1 {
        return Ok(());
    }
    Err(Error::refused(
        format!("{} leads to several servers", source.address),
        "name the primary itself, not a proxy or a Service with replicas",
    ))
}

/// An account with fewer privileges would silently miss the objects that it cannot see.
async fn require_privileges(source: &mut Session) -> Result<()> {
    let grants: Vec<String> = source.all("SHOW GRANTS").await?;
    if grants.iter().any(|grant| grant.starts_with(ALL)) {
        return Ok(());
    }
    Err(Error::refused(
        "the source account cannot read and fence the whole server",
        "grant it ALL PRIVILEGES ON *.*",
    ))
}

async fn probe_binlog(source: &Endpoint, start: &quorate_model::mariadb::GtidSet) -> Result<()> {
    let mut stream = Stream::open(source, start, Scope::default()).await?;
    while !matches!(stream.next().await?, Event::Format(_)) {}
    Ok(())
}
