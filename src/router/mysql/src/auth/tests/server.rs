//! A `mariadbd` on a socket, killed when dropped.

use std::path::PathBuf;
use std::process::{Output, Stdio};
use std::time::Duration;

use quorate_testkit::{Mariadb, scratch};
use tempfile::TempDir;
use tokio::net::UnixStream;
use zeroize::Zeroizing;

use crate::auth::flags::{DEPRECATE_EOF, REQUIRED_FLAGS};
use crate::auth::login::{Accepted, Login, LoginError, login};
use crate::auth::rows::{Row, query};
use crate::auth::secret::Secret;

pub(super) struct Server {
    process: Mariadb,
    dir: TempDir,
}

impl Server {
    /// Installs and starts one, with the routers' account, password `router-secret`.
    pub(super) async fn start() -> Self {
        let server = tokio::task::spawn_blocking(Self::install).await.unwrap();
        server
            .run(&[
                "DELETE FROM mysql.global_priv WHERE User='' OR Host<>'localhost'",
                "FLUSH PRIVILEGES",
                "CREATE USER quorate_router@localhost IDENTIFIED BY 'router-secret'",
                "GRANT SELECT ON mysql.global_priv TO quorate_router@localhost",
            ])
            .await;
        std::fs::write(server.password_file(), "router-secret\n").unwrap();
        server
    }

    fn install() -> Self {
        let dir = scratch().unwrap();
        let options = [
            "--skip-networking",
            "--skip-name-resolve",
            "--proxy-protocol-networks=localhost",
            "--plugin-load-add=auth_ed25519",
        ];
        let mut process = Mariadb::start(dir.path(), &options).unwrap();
        process.wait_until_ready().unwrap();
        Self { process, dir }
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    pub(super) fn socket(&self) -> PathBuf {
        self.process.socket()
    }

    pub(super) fn password_file(&self) -> PathBuf {
        self.path("router")
    }

    /// A login without any router.
    pub(super) async fn login(&self, as_whom: &Login) -> Result<(UnixStream, Accepted), LoginError> {
        let mut stream = UnixStream::connect(self.socket())
            .await
            .map_err(crate::auth::packet::PacketError::Io)?;
        let accepted = login(&mut stream, as_whom, DEPRECATE_EOF).await?;
        Ok((stream, accepted))
    }

    async fn as_root(&self) -> Result<UnixStream, LoginError> {
        Ok(self.login(&user("root", "")).await?.0)
    }

    pub(super) async fn run(&self, statements: &[&str]) -> Vec<Row> {
        let mut stream = self.as_root().await.unwrap();
        let mut rows = Vec::new();
        for sql in statements {
            rows = query(&mut stream, sql).await.unwrap();
        }
        rows
    }

    /// Runs the client directly against the server and returns its output.
    pub(super) async fn direct(&self, arguments: &[&str]) -> Output {
        let socket = format!("-S{}", self.socket().display());
        client(&[&[socket.as_str()], arguments].concat()).await
    }
}

/// Runs the `mariadb` client to its end.
pub(super) async fn client(arguments: &[&str]) -> Output {
    let run = tokio::process::Command::new("mariadb")
        .args(["--no-defaults", "-N"])
        .args(arguments)
        .stdin(Stdio::null())
        .kill_on_drop(true)
        .output();
    tokio::time::timeout(Duration::from_secs(60), run)
        .await
        .unwrap()
        .unwrap()
}

pub(super) fn success_output(output: &Output) -> String {
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout.clone()).unwrap().trim_end().to_owned()
}

pub(super) fn error_output(output: &Output) -> String {
    assert!(!output.status.success(), "{}", String::from_utf8_lossy(&output.stdout));
    String::from_utf8(output.stderr.clone()).unwrap().trim_end().to_owned()
}

pub(super) fn user(name: &str, password: &str) -> Login {
    Login {
        user: name.to_owned(),
        database: None,
        capabilities: REQUIRED_FLAGS | DEPRECATE_EOF,
        collation: 45,
        attributes: b"\x04_who\x04test".to_vec(),
        max_packet: 1 << 24,
        secret: Secret::password(Zeroizing::new(password.as_bytes().to_vec())),
    }
}

/// The first cell of the first row.
pub(super) fn cell(rows: &[Row]) -> String {
    let cell = rows.first().and_then(|row| row.first()).cloned().flatten().unwrap();
    String::from_utf8(cell.to_vec()).unwrap()
}
