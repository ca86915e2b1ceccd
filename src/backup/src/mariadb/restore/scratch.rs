//! A temporary server on a base backup. It listens only on a socket in a private directory.

use std::fs;
use std::path::Path;
use std::time::Duration;

use mysql_async::OptsBuilder;
use quorate_copy::{LONG, SHORT, Session, tolerate};
use quorate_mariadb::backup::{Tools, Unpack, prepare};
use quorate_mariadb::binaries::Binaries;
use quorate_mariadb::process::{Launch, ProcessError, Server};
use quorate_mariadb::secrets::{Account, Password};
use quorate_mariadb::{Connector, Layout};
use quorate_sql::quote::literal;
use tempfile::TempDir;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::{Outcome, Source, Workspace, journal, replay, writeback};
use crate::mariadb::archive::{self, BASE_FILE, Target};
use crate::scratch_space::{private_directory, require_space};
use crate::{Context as _, Error, Progress, Result};

const ER_UNKNOWN_TIME_ZONE: u16 = 1298;
const USER: &str = "quorate_restore";
/// The least for `--prepare` and the scratch server. The included option file can raise the latter.
const BUFFER_POOL_MIB: u32 = 128;
/// A shutdown writes out the buffer pool.
const STOP_MAX: Duration = Duration::from_secs(3600);
/// Options in `backup-my.cnf` that describe the data files.
const FILE_OPTIONS: [&str; 3] = ["innodb_page_size", "innodb_data_file_path", "innodb_undo_tablespaces"];

/// Dropping it kills the server and then removes its files.
pub(super) struct Scratch {
    pub(super) session: Session,
    server: Server,
    layout: Layout,
    _directories: [TempDir; 2],
}

impl Scratch {
    /// Starts a server below `parent` and brings it to exactly the target GTID, from an older base backup if the plan's is damaged.
    pub(super) async fn recover(
        source: &Source<'_>,
        parent: &Path,
        outcome: &mut Outcome,
        progress: &Progress,
    ) -> Result<Self> {
        require_space(parent, source.workspace.limit, source.plan.bytes()).await?;
        let error = match Box::pin(Self::recover_as_planned(source, parent, outcome, progress)).await {
            Ok(scratch) => return Ok(scratch),
            Err(error) => error,
        };
        // Damage can make `mbstream` fail before the checksum is known, so the error's kind proves nothing.
        let (base, target) = (&source.plan.base, Target::Gtid(source.plan.target.gtid));
        let checked = archive::plan(source.lineage, &base.cluster, target, parent, progress).await;
        let plan = &checked.ok().filter(|plan| plan.base.id != base.id).ok_or(error)?;
        outcome.note_skipped(plan);
        require_space(parent, source.workspace.limit, plan.bytes()).await?;
        Box::pin(Self::recover_as_planned(
            &Source { plan, ..*source },
            parent,
            outcome,
            progress,
        ))
        .await
    }

    async fn recover_as_planned(
        source: &Source<'_>,
        parent: &Path,
        outcome: &mut Outcome,
        progress: &Progress,
    ) -> Result<Self> {
        let Source {
            lineage,
            plan,
            workspace,
        } = *source;
        lineage.repository().require_key()?;
        let binaries = Binaries::discover().context("cannot restore MariaDB")?;
        check_version(&binaries, plan.base.server_version.as_deref()).await?;
        // The work directory's path can be too long for a socket.
        let (home, sockets) = (private_directory(parent)?, private_directory(&std::env::temp_dir())?);
        let layout = Layout::below(home.path()).with_socket(sockets.path().join("mariadbd.sock"));
        progress.step("reading the binlog archive");
        let relay_log = home.path().join(replay::RELAY_LOG);
        let extract = Box::pin(plan.write_binlog(lineage, &relay_log, progress)).await?;
        Box::pin(unpack(source, &layout.datadir(), progress)).await?;

        progress.step("starting the scratch server");
        // The suffix satisfies password validation plugins.
        let password = format!("{:032x}-aZ9", rand::random::<u128>());
        configure(&layout, workspace, &password)?;
        let launch = Launch {
            binaries,
            layout: layout.clone(),
            run_as: None,
        };
        let account = Account {
            user: USER.to_owned(),
            password: Password::new(&password, USER).context("cannot create the scratch account")?,
        };
        let server = Box::pin(start(&launch, &account))
            .await
            .context("cannot start the scratch server")?;
        let options = OptsBuilder::default()
            .socket(Some(layout.socket().display().to_string()))
            .user(Some(USER))
            .pass(Some(password));
        let mut session = Session::open(options, "the scratch server".to_owned()).await?;
        // The open session keeps its privileges, and the account does not end up in a new tier.
        session.run(format!("DROP USER {USER}@localhost")).await?;
        if let Some(settings) = &workspace.settings {
            // A base backup can be older than the time zone tables.
            tolerate(
                ER_UNKNOWN_TIME_ZONE,
                session
                    .run(format!("SET GLOBAL time_zone={}", literal(&settings.time_zone)))
                    .await,
            )?;
        }
        if extract.transactions > 0 {
            progress.step(format!("replaying {} transactions", extract.transactions));
            progress.total(
                fs::metadata(&relay_log)
                    .context("cannot read the extracted binlog")?
                    .len(),
            );
            replay::apply(&mut session, &plan.start, &extract.position, outcome, progress).await?;
        }
        replay::roll_back_prepared(&mut session, outcome).await?;
        settle_restores(&mut session, outcome).await?;
        Ok(Self {
            session,
            server,
            layout,
            _directories: [home, sockets],
        })
    }

    /// Shuts the server down cleanly and moves its data directory to `destination`.
    pub(super) async fn persist(self, destination: &Path) -> Result<()> {
        self.server.terminate().context("cannot stop the scratch server")?;
        let exit = timeout(STOP_MAX, self.server.exited())
            .await
            .context("the scratch server did not stop")?;
        if exit.code != Some(0) {
            return Err(Error::failed(format!(
                "the scratch server did not stop cleanly: {exit}"
            )));
        }
        fs::rename(self.layout.datadir(), destination)
            .with_context(|| format!("cannot move the restored data to {}", destination.display()))
    }
}

/// The target can lie in the middle of an earlier restore.
async fn settle_restores(session: &mut Session, outcome: &mut Outcome) -> Result<()> {
    for staging in journal::staging_schemas(session).await? {
        if let Err(error) = Box::pin(journal::settle(session, &staging)).await {
            outcome.note(format!("a restore was incomplete at this point: {error}"));
        }
    }
    Ok(())
}

async fn check_version(binaries: &Binaries, backup: Option<&str>) -> Result<()> {
    let installed = binaries.check_version(SHORT).await.context("cannot restore MariaDB")?;
    match backup {
        Some(backup) if !backup.starts_with(&format!("{}.{}.", installed.major, installed.minor)) => {
            Err(Error::invalid(format!(
                "the base backup is from MariaDB {backup}, but {installed} is installed; restore it with the same release series"
            )))
        }
        _ => Ok(()),
    }
}

async fn unpack(source: &Source<'_>, datadir: &Path, progress: &Progress) -> Result<()> {
    let base = &source.plan.base;
    let file = base.file(BASE_FILE)?;
    let operation = format!("cannot unpack base backup {}", base.id);
    progress.step(format!("reading base backup {}", base.id));
    progress.total(file.bytes);
    let tools = Tools::discover().context(&operation)?;
    fs::create_dir(datadir).context(&operation)?;
    let (unpack, input) = Unpack::start_buffered(&tools, datadir).context(&operation)?;
    let exited = CancellationToken::new();
    let finish = async {
        let result = unpack.finish().await;
        exited.cancel();
        result
    };
    let (read, unpacked, flushed) = tokio::join!(
        source.lineage.read(file, input, progress),
        finish,
        writeback::run(datadir, &exited)
    );
    match (read, unpacked.context(&operation)) {
        // Either failure can cause the other.
        (Err(read), Err(unpacked)) => return Err(Error::new(read.kind(), format!("{read}; {unpacked}"))),
        (read, unpacked) => read.and(unpacked)?,
    }
    flushed.context(&operation)?;
    progress.step("preparing the base backup");
    let operation = format!("cannot prepare base backup {}", base.id);
    timeout(LONG, prepare(&tools, datadir, buffer_pool_mib(source.workspace)))
        .await
        .context(&operation)?
        .context(&operation)
}

fn buffer_pool_mib(workspace: &Workspace) -> u32 {
    workspace.buffer_pool_mib.unwrap_or_default().max(BUFFER_POOL_MIB)
}

fn configure(layout: &Layout, workspace: &Workspace, password: &str) -> Result<()> {
    let home = layout.home();
    let mut options = format!(
        "[mariadbd]\ninnodb_buffer_pool_size={}M\ncharacter_set_server=utf8mb4\n",
        buffer_pool_mib(workspace)
    );
    if workspace.settings.as_ref().is_some_and(|it| it.folds_names) {
        options += "lower_case_table_names=1\n";
    }
    if let Some(include) = &workspace.include {
        let include = fs::canonicalize(include).with_context(|| format!("cannot read {}", include.display()))?;
        options += &format!("!include {}\n[mariadbd]\n", include.display());
    }
    let saved = fs::read_to_string(layout.datadir().join("backup-my.cnf"))
        .context("cannot read backup-my.cnf of the base backup")?;
    for line in saved
        .lines()
        .filter(|line| FILE_OPTIONS.iter().any(|name| line.starts_with(name)))
    {
        options += &format!("{line}\n");
    }
    let paths = [
        ("datadir", layout.datadir()),
        ("innodb_data_home_dir", layout.datadir()),
        ("innodb_log_group_home_dir", layout.datadir()),
        ("innodb_undo_directory", layout.datadir()),
        ("aria_log_dir_path", layout.datadir()),
        ("tmpdir", home.to_owned()),
        ("socket", layout.socket().to_owned()),
        ("pid_file", layout.pid_file()),
        ("log_error", layout.error_log()),
        ("init_file", layout.init_file()),
        ("relay_log", home.join("relay")),
        ("relay_log_index", home.join("relay.index")),
        ("relay_log_info_file", home.join("relay.info")),
        ("master_info_file", home.join("master.info")),
    ];
    for (name, path) in paths {
        let path = path.display().to_string().replace('\\', "\\\\").replace('"', "\\\"");
        options += &format!("{name}=\"{path}\"\n");
    }
    // Without a binlog, the server's own statements cannot take GTIDs of the replay. After a crash the restore starts again.
    options += "skip_networking\nskip_log_bin\nlog_slave_updates=0\nskip_slave_start\nserver_id=1\nreplicate_same_server_id\n\
        replicate_ignore_table=mysql.gtid_slave_pos\nslave_parallel_threads=0\nrelay_log_recovery=0\nevent_scheduler=OFF\n\
        max_allowed_packet=1G\ninnodb_flush_log_at_trx_commit=0\ninnodb_doublewrite=0\ninnodb_fast_shutdown=1\n\
        innodb_buffer_pool_load_at_startup=0\nkey_buffer_size=16M\naria_pagecache_buffer_size=16M\n";
    let account = format!(
        "CREATE OR REPLACE USER {USER}@localhost IDENTIFIED BY '{password}';\nGRANT ALL ON *.* TO {USER}@localhost;\n"
    );
    let index = format!("{}\n", home.join(replay::RELAY_LOG).display());
    for (path, content) in [
        (layout.config_file(), options),
        (layout.init_file(), account),
        (home.join("relay.index"), index),
    ] {
        fs::write(&path, content).with_context(|| format!("cannot write {}", path.display()))?;
    }
    Ok(())
}

async fn start(launch: &Launch, account: &Account) -> Result<Server, ProcessError> {
    let connector = Connector::new(&launch.layout, account);
    let mut server = Server::start(launch)?;
    let mut ready = server.ready(&connector, SHORT).await;
    if ready.as_ref().is_err_and(ProcessError::has_prepared_transactions) {
        // A replica prepares transactions ahead of their commit. They are after the base's GTID, so the replay repeats them.
        Server::roll_back_prepared(launch, SHORT).await?;
        server = Server::start(launch)?;
        ready = server.ready(&connector, SHORT).await;
    }
    ready?.close(SHORT).await;
    Ok(server)
}
