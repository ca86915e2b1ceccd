//! What the tests share: a template data directory, nodes, relays, and a stopwatch that prints.

mod node;
mod relay;

use std::future::Future;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use quorate_mariadb::binaries::Binaries;
use quorate_mariadb::identity::Identity;
use quorate_mariadb::install::{InstallSpec, prepare};
use quorate_mariadb::secrets::{Password, Secrets};
use quorate_testkit::mariadb_template;

pub(crate) use node::{Cluster, Node};
pub(crate) use relay::Relay;

/// Generous, because the machine is shared: nothing here asserts a time.
pub(crate) const LIMIT: Duration = Duration::from_secs(30);

pub(crate) fn binaries() -> Binaries {
    Binaries::discover().unwrap()
}

pub(crate) fn secrets() -> Secrets {
    let password = |text: &str| Password::new(text, "test").unwrap();
    Secrets::with_passwords(
        password("agent-secret"),
        password("repl-secret"),
        password("admin-secret"),
        password("app-secret"),
    )
    .with_router(password("router-secret"))
}

pub(crate) fn identity(node: &str, server_id: u32) -> Identity {
    Identity {
        cluster: "test".into(),
        node: node.into(),
        incarnation: quorate_model::Incarnation::new(format!("{node}-{server_id}")),
        server_id,
    }
}

pub(crate) fn spec(datadir: &Path, node: &str, server_id: u32) -> InstallSpec {
    InstallSpec {
        datadir: datadir.to_owned(),
        identity: identity(node, server_id),
        secrets: secrets(),
        run_as: None,
    }
}

/// A data directory initialised once for each build of the test binary.
pub(crate) fn template() -> PathBuf {
    let dir = mariadb_template("adapter", |dir| {
        let spec = spec(&dir.join("data"), "template", 1);
        // On its own thread: the caller is inside a test's runtime.
        let install = move || {
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build()
                .unwrap();
            runtime.block_on(timed("initialise the template", prepare(&binaries(), &spec, LIMIT)))
        };
        std::thread::spawn(install).join().unwrap()?;
        Ok(())
    });
    dir.unwrap().join("data")
}

/// Awaits and prints how long it took.
pub(crate) async fn timed<T>(what: &str, work: impl Future<Output = T>) -> T {
    #[expect(clippy::disallowed_methods, reason = "a stopwatch for people; nothing depends on it")]
    let start = Instant::now();
    let result = work.await;
    println!("{:>9.1} ms  {what}", start.elapsed().as_secs_f64() * 1e3);
    result
}

/// Polls until the condition holds.
pub(crate) async fn until<F: Future<Output = bool>>(what: &str, mut holds: impl FnMut() -> F) {
    let waiting = async {
        while !holds().await {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    assert!(
        tokio::time::timeout(LIMIT, waiting).await.is_ok(),
        "timed out waiting for: {what}"
    );
}
