//! A lab with a registry, and direct access to its REST API, database and bucket.

use std::fs;
use std::io::Write as _;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use mysql_async::prelude::Queryable as _;
use quorate_chaos::s3;
use reqwest::Method;
use serde_json::Value;

use crate::harness::{LIMIT, Platform, http};

pub(super) const CHUNK: usize = 8 << 20;

pub(super) struct Registry {
    pub(super) platform: Platform,
    pub(super) bucket: s3::Client,
    database: mysql_async::Opts,
    http: reqwest::Client,
}

impl Registry {
    pub(super) fn up() -> Self {
        let platform = Platform::up(&["--registry"], &[]);
        let info = platform.lab.info().unwrap();
        let (router, password) = (&info.routers[0], &info.accounts["app"].password);
        let keys = rusty_s3::Credentials::new("app", password);
        Self {
            http: http(),
            bucket: s3::Client::new(router.s3.as_ref().unwrap(), "model-registry", keys).unwrap(),
            database: format!("mysql://app:{password}@{}/app?prefer_socket=false", router.rw)
                .parse()
                .unwrap(),
            platform,
        }
    }

    /// Runs `quorate model`, which must succeed.
    #[track_caller]
    pub(super) fn model(&self, arguments: &[&str]) -> Value {
        serde_json::from_str(&self.platform.must(&[&["model", "--json"], arguments].concat())).unwrap()
    }

    /// The numbers of a model's versions.
    pub(super) fn versions(&self, name: &str) -> Vec<u64> {
        let list = self.model(&["list", name]);
        list.as_array()
            .unwrap()
            .iter()
            .map(|it| it["version"].as_u64().unwrap())
            .collect()
    }

    /// Writes a model whose weights have one chunk for each byte of `fills`, and then the folder's name.
    pub(super) fn directory(&self, folder: &str, fills: impl IntoIterator<Item = u8>) -> String {
        let dir = self.platform.model(folder, "x");
        fs::write(dir.join("1/__init__.py"), "").unwrap();
        let mut weights = fs::File::create(dir.join("1/weights")).unwrap();
        for fill in fills {
            weights.write_all(&vec![fill; CHUNK]).unwrap();
        }
        weights.write_all(folder.as_bytes()).unwrap();
        dir.to_str().unwrap().to_owned()
    }

    /// Checks that a pull returns the files of `dir`.
    #[track_caller]
    pub(super) fn assert_stored(&self, name: &str, version: &str, dir: &str) {
        let copy = format!("{dir}-copy");
        self.model(&["pull", name, version, &copy]);
        fs::rename(Path::new(&copy).join(version), Path::new(&copy).join("1")).unwrap();
        assert!(
            Command::new("diff")
                .args(["-rq", dir, &copy])
                .status()
                .unwrap()
                .success()
        );
        fs::remove_dir_all(copy).unwrap();
    }

    /// Starts a push, and returns when it has stored two chunks.
    pub(super) async fn start_push(&self, name: &str, dir: &str) -> Child {
        let stored = || self.sql("SELECT digest FROM registry_chunks WHERE size = 8 << 20");
        let before = stored().await.len();
        let mut command = Command::new(self.platform.lab.binary());
        command
            .arg("--lab")
            .arg(self.platform.lab.dir())
            .args(["model", "--json", "push", name, dir]);
        let child = command.stdout(Stdio::piped()).spawn().unwrap();
        let progress = async {
            while stored().await.len() < before + 2 {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        tokio::time::timeout(LIMIT, progress).await.unwrap();
        child
    }

    /// Sends `METHOD path` with the token in one of the lab's secret files.
    pub(super) async fn call(&self, secret: &str, request: &str, body: &Value) -> (u16, Value) {
        let (method, path) = request.split_once(' ').unwrap();
        let token = fs::read_to_string(self.platform.lab.dir().join("secrets").join(secret)).unwrap();
        let url = format!("{}/v1/{path}", self.platform.url("registry"));
        let request = self
            .http
            .request(method.parse().unwrap(), url)
            .header("connection", "close");
        let response = request.bearer_auth(token.trim()).json(body).send().await.unwrap();
        (response.status().as_u16(), response.json().await.unwrap())
    }

    /// Runs a statement that returns at most one column.
    pub(super) async fn sql(&self, statement: &str) -> Vec<String> {
        let mut conn = mysql_async::Conn::new(self.database.clone()).await.unwrap();
        conn.query(statement).await.unwrap()
    }

    /// The key of the object with the weights of a [`Self::directory`] without fills.
    pub(super) async fn key_of(&self, folder: &str) -> String {
        let statement = format!("SELECT object FROM registry_chunks WHERE digest = SHA2('{folder}', 256)");
        format!("v1/chunks/{}", self.sql(&statement).await[0])
    }

    pub(super) async fn has_object(&self, key: &str) -> bool {
        let status = self.bucket.send(Method::HEAD, key).await.unwrap().status().as_u16();
        assert!([200, 404].contains(&status), "{key}: {status}");
        status == 200
    }
}
