//! A tier with the settings that the suite expects, made clean before every run.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};

use super::suite::{TIME_ZONE, Way};
use crate::chaos::sql::{self, must};
use crate::lab::Lab;
use crate::nemesis;
use crate::wire::{Login, Session};

/// Longest wait for the tier to be whole.
const WHOLE_MAX: Duration = Duration::from_secs(60);
/// Longest wait for the replicas: a file whose definitions take the primary half a minute takes them as long again, run after run.
const FOLLOW_MAX: Duration = Duration::from_secs(300);
/// The poll interval.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// No rebuild is quicker.
const REBUILD_MIN: Duration = Duration::from_secs(1);
/// The suite's own defaults, but for the storage engine. On every server, as replicas execute the same definitions.
/// What is compared is answers, so nothing needs to be durable.
const SETTINGS: &str = "SET GLOBAL character_set_server = latin1, collation_server = latin1_swedish_ci, \
                        log_bin_trust_function_creators = 1, default_storage_engine = InnoDB, local_infile = 1, \
                        sync_binlog = 0, innodb_flush_log_at_trx_commit = 0";
/// Creates the suite's account, and the procedure that its files call for a log that is not checked here.
const PREPARATIONS: [&str; 3] = [
    "CREATE OR REPLACE USER root@localhost IDENTIFIED BY ''",
    "CREATE OR REPLACE DATABASE mtr",
    "CREATE PROCEDURE mtr.add_suppression(pattern VARCHAR(255)) BEGIN END",
];
/// `ER_DB_DROP_RMDIR`.
const DATABASE_NOT_EMPTY: u16 = 1010;
const DATABASES: &str = "SELECT schema_name FROM information_schema.schemata WHERE schema_name <> 'information_schema'";
const ACCOUNTS: &str = "SELECT CONCAT(IF(JSON_VALUE(priv, '$.is_role') = 1, 'ROLE ', 'USER '), QUOTE(user), \
                        IF(JSON_VALUE(priv, '$.is_role') = 1, '', CONCAT('@', QUOTE(host)))) FROM mysql.global_priv";
/// What `SET GLOBAL` may have changed, as literals.
const GLOBALS: &str = "SELECT variable_name, IF(variable_type LIKE '%INT%' OR variable_type = 'DOUBLE', global_value, QUOTE(global_value)) \
                       FROM information_schema.system_variables WHERE read_only = 'NO' AND global_value IS NOT NULL \
                       AND variable_name NOT LIKE 'GTID%' AND variable_name NOT LIKE 'RPL_SEMI%'";

/// The tier.
#[derive(Debug)]
pub struct Stage {
    /// To the primary itself.
    pub direct: Way,
    /// To the router's port for reads and writes.
    pub through: Way,
    admin: Session,
    /// Through the router.
    watcher: Session,
    /// The primary's data directory.
    data: PathBuf,
    replicas: usize,
    databases: Vec<String>,
    accounts: Vec<String>,
    globals: BTreeMap<String, String>,
    /// Dropped last.
    lab: Lab,
}

impl Stage {
    /// Starts it.
    ///
    /// # Errors
    /// If it does not come up, or refuses a setting.
    pub fn set(binary: &Path) -> Result<Self> {
        let lab = Lab::up_where(binary, &[], &[TIME_ZONE])?;
        lab.wait_healthy(WHOLE_MAX)?;
        let info = lab.info()?;
        apply_settings(&lab)?;
        let primary = lab.status()?.primary.context("there is no primary")?;
        let router = info.routers.first().context("no router in the lab")?;
        use_replicas(&lab, &router.id)?;
        let account = info.accounts.get("admin").context("no account `admin` in lab.json")?;
        let login = |address: &str| Login {
            address: address.to_owned(),
            user: account.user.clone(),
            password: account.password.clone(),
            database: None,
            caps: 0,
            collation: None,
        };
        let mut admin = Session::open(&login(&info.node(&primary)?.direct))?;
        PREPARATIONS.iter().try_for_each(|sql| admin.run(sql).map(drop))?;
        // All that the administrator may give.
        let grants = admin.value("SHOW GRANTS")?;
        let (rights, _) = grants.split_once(" TO ").context("a grant without a grantee")?;
        admin.run(&format!("{rights} TO root@localhost WITH GRANT OPTION"))?;
        Ok(Self {
            direct: Way {
                socket: Some(info.node(&primary)?.socket.clone()),
                port: port(&info.node(&primary)?.direct)?,
            },
            through: Way {
                socket: None,
                port: port(&router.rw)?,
            },
            databases: column(&mut admin, DATABASES)?,
            accounts: column(&mut admin, ACCOUNTS)?,
            globals: globals(&mut admin)?,
            admin,
            watcher: Session::open(&login(&router.rw))?,
            data: lab.dir().join("data").join(&primary).join("data"),
            replicas: info.mariadb.len() - 1,
            lab,
        })
    }

    /// Removes what the last run has left, and makes an empty database.
    ///
    /// # Errors
    /// If the primary is lost, or refuses.
    pub fn clean(&mut self) -> Result<()> {
        for name in column(&mut self.admin, DATABASES)? {
            if !self.databases.contains(&name) {
                self.drop_database(&name)?;
            }
        }
        for account in column(&mut self.admin, ACCOUNTS)? {
            if !self.accounts.contains(&account) {
                self.admin.run(&format!("DROP {account}"))?;
            }
        }
        for (name, value) in globals(&mut self.admin)? {
            if let Some(before) = self.globals.get(&name).filter(|before| **before != value) {
                self.admin.run(&format!("SET GLOBAL {name} = {before}"))?;
            }
        }
        self.admin.run("CREATE DATABASE test CHARACTER SET latin1")?;
        self.wait_for_replicas()
    }

    /// A file that `SELECT … INTO OUTFILE` has left keeps a database from being dropped.
    fn drop_database(&mut self, name: &str) -> Result<()> {
        let sql = format!("DROP DATABASE `{}`", name.replace('`', "``"));
        let Some(error) = self.admin.query(&sql)?.error().cloned() else {
            return Ok(());
        };
        ensure!(error.code == DATABASE_NOT_EMPTY, "{sql}: {error}");
        for left in std::fs::read_dir(self.data.join(name))? {
            std::fs::remove_file(left?.path())?;
        }
        self.admin.run(&sql).map(drop)
    }

    /// While replicas are missing the router reads from the primary, and there is nothing to compare.
    fn wait_for_replicas(&mut self) -> Result<()> {
        let mut fit = None;
        for polls in 0..FOLLOW_MAX.as_millis() / POLL_INTERVAL.as_millis() {
            let rows = self.watcher.rows("SHOW QUORATE STATUS")?;
            let row = rows.into_iter().find(|row| row[0].as_deref() == Some("replicas_fit"));
            fit = row.and_then(|row| row[1].as_deref()?.parse().ok());
            if fit == Some(self.replicas) {
                // A replica that was rebuilt has started without them, and the next stored function would stop it again.
                if polls >= REBUILD_MIN.as_millis() / POLL_INTERVAL.as_millis() {
                    apply_settings(&self.lab)?;
                }
                return Ok(());
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        bail!(
            "{fit:?} of {} replicas follow after {FOLLOW_MAX:?}: the last file has stopped them, or they are still at it",
            self.replicas
        )
    }
}

fn apply_settings(lab: &Lab) -> Result<()> {
    for node in lab.info()?.mariadb {
        must(lab, sql::Way::Server(&node.id), SETTINGS)?;
    }
    Ok(())
}

/// The suite's statements are light, and would otherwise mostly run on the primary.
fn use_replicas(lab: &Lab, router: &str) -> Result<()> {
    let path = lab.dir().join("conf").join(format!("{router}.yaml"));
    let before = std::fs::read_to_string(&path)?;
    let after = before.replace("\nreads:\n", "\nreads:\n  light_ms: 0\n");
    ensure!(before != after, "no `reads` in {}", path.display());
    std::fs::write(&path, after)?;
    nemesis::reload_router(lab, router)
}

fn port(address: &str) -> Result<String> {
    let (_, port) = address.rsplit_once(':').context("an address without a port")?;
    Ok(port.to_owned())
}

fn column(admin: &mut Session, sql: &str) -> Result<Vec<String>> {
    let rows = admin.rows(sql)?;
    Ok(rows.into_iter().filter_map(|row| row.into_iter().next()?).collect())
}

fn globals(admin: &mut Session) -> Result<BTreeMap<String, String>> {
    let rows = admin.rows(GLOBALS)?.into_iter();
    let pairs = rows.filter_map(|row| {
        let mut row = row.into_iter();
        Some((row.next()??, row.next()??))
    });
    Ok(pairs.collect())
}
