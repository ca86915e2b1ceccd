//! Validation of each role's configuration beyond what its types enforce.

use std::path::PathBuf;

use quorate_api::redis::RedisTls;
use quorate_api::tls::{Expected, Role, TlsFiles};
use quorate_mariadb::config::IncludeError;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::files;
use super::files::Check;

/// A field, the file that it names, and the check for that file.
type NamedFile = (String, PathBuf, Check);

/// A role's configuration.
pub trait RoleConfig: DeserializeOwned + Serialize {
    /// The validation errors, each beginning with its field: `server.server_id: must not be 0`.
    fn validation_errors(&self) -> Vec<String>;

    /// A warning for each deprecated setting in use.
    fn deprecations(&self) -> Vec<String> {
        Vec::new()
    }

    /// The other files and directories that the role must be able to read, with their fields.
    fn files(&self) -> Vec<NamedFile>;

    /// The `host:port` addresses that the role connects to, with their fields.
    fn addresses(&self) -> Vec<(String, &str)>;

    /// The server options that will not take effect. A role that starts logs these itself.
    fn conflicts(&self) -> Result<Vec<String>, String> {
        Ok(Vec::new())
    }

    /// The role's certificate files and the identity that they must carry. `None` for a role that is not a member of
    /// the tier.
    fn certificates(&self) -> Option<(&TlsFiles, Expected<'_>)> {
        None
    }

    /// The error from loading any further keys or credentials, such as the CA key for renewal.
    fn key_error(&self) -> Option<String> {
        None
    }

    /// Whether the role obtains its certificate by enrolment when it starts.
    fn enrols(&self) -> bool {
        false
    }
}

impl RoleConfig for quorate_supervisor::Config {
    fn validation_errors(&self) -> Vec<String> {
        self.check().err().map(|error| error.to_string()).into_iter().collect()
    }

    fn deprecations(&self) -> Vec<String> {
        Self::deprecations(self)
    }

    fn files(&self) -> Vec<NamedFile> {
        let mut found = Vec::from_iter(file("tokens_file", Some(&self.tokens_file), files::tokens));
        for (name, redis) in &self.redis {
            found.extend(redis_files(
                &format!("redis.{name}"),
                redis.password_file.as_ref(),
                redis.tls.as_ref(),
            ));
        }
        for (name, store) in &self.seaweedfs {
            let paths = store.tls.as_ref().map(|tls| [&tls.ca, &tls.cert, &tls.key].map(Some));
            found.extend(tls_files(&format!("seaweedfs.{name}.tls"), paths.unwrap_or_default()));
        }
        if let Some(routers) = self
            .kubernetes
            .as_ref()
            .and_then(|kubernetes| kubernetes.routers.as_ref())
        {
            found.extend(tls_files(
                "kubernetes.routers",
                [None, Some(&routers.cert), Some(&routers.key)],
            ));
        }
        found
    }

    fn addresses(&self) -> Vec<(String, &str)> {
        let mut found = Vec::new();
        for (index, peer) in self.peers.iter().enumerate() {
            found.push((format!("peers[{index}].raft"), peer.raft.as_str()));
            found.push((format!("peers[{index}].link"), peer.link.as_str()));
        }
        for (name, cluster) in &self.clusters {
            let nodes = cluster.nodes.iter();
            found.extend(nodes.map(|(id, node)| (format!("clusters.{name}.nodes.{id}.door"), node.door.as_str())));
        }
        for (name, redis) in &self.redis {
            found.extend(listed(&format!("redis.{name}.nodes"), &redis.nodes));
        }
        found
    }

    fn key_error(&self) -> Option<String> {
        let error = self.renewer().err()?;
        Some(format!("renewal.ca_key: {}", quorate_api::chain(&error)))
    }

    fn certificates(&self) -> Option<(&TlsFiles, Expected<'_>)> {
        let me = self.peers.iter().find(|peer| peer.id == self.id);
        let expected = Expected {
            role: Role::Supervisor,
            name: &self.id,
            clusters: self.cluster_ids().collect(),
            host: me.and_then(|me| host(&me.api)),
        };
        Some((&self.tls, expected))
    }
}

/// The host in `https://host:port`.
fn host(url: &str) -> Option<&str> {
    let (host, _) = url.strip_prefix("https://")?.rsplit_once(':')?;
    Some(host.trim_matches(['[', ']']))
}

impl RoleConfig for quorate_agent::Config {
    fn validation_errors(&self) -> Vec<String> {
        Self::validation_errors(self)
    }

    fn files(&self) -> Vec<NamedFile> {
        let mut found = Vec::new();
        if self.secrets_dir.is_dir() {
            let required = ["agent", "replication", "admin", "app"].map(|name| self.secrets_dir.join(name));
            let optional = Some(self.secrets_dir.join("router")).filter(|path| path.exists());
            for path in required.iter().chain(&optional) {
                found.extend(file("secrets_dir", Some(path), files::mariadb_password));
            }
        } else {
            found.extend(file("secrets_dir", Some(&self.secrets_dir), files::directory));
        }
        for (field, program) in [
            ("server.mariadbd", &self.server.mariadbd),
            ("server.install_db", &self.server.install_db),
        ] {
            // A bare name is looked up in PATH.
            found.extend(file(
                field,
                program.as_ref().filter(|path| path.is_absolute()),
                files::readable,
            ));
        }
        found
    }

    fn addresses(&self) -> Vec<(String, &str)> {
        let supervisors = self.supervisors.iter().enumerate();
        supervisors
            .map(|(index, it)| (format!("supervisors[{index}].address"), it.address.as_str()))
            .collect()
    }

    fn conflicts(&self) -> Result<Vec<String>, String> {
        let named = |problem: &dyn std::fmt::Display| format!("server.include: {problem}");
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        match runtime
            .map_err(|error| named(&error))?
            .block_on(quorate_agent::check_include(self))
        {
            Ok(conflicts) => Ok(conflicts.iter().map(|conflict| named(conflict)).collect()),
            // Configurations are also checked on machines without MariaDB.
            Err(error @ IncludeError::Run { .. }) => Ok(vec![named(&error)]),
            Err(error) => Err(named(&error)),
        }
    }

    fn certificates(&self) -> Option<(&TlsFiles, Expected<'_>)> {
        let expected = Expected {
            role: Role::Agent,
            name: &self.node,
            clusters: vec![&self.cluster],
            host: None,
        };
        Some((&self.tls, expected))
    }
}

impl RoleConfig for quorate_router::Config {
    fn enrols(&self) -> bool {
        self.enrolment.is_some()
    }

    fn validation_errors(&self) -> Vec<String> {
        match self.check() {
            Ok(()) => Vec::new(),
            Err(quorate_router::Error::Config { field, problem }) => vec![format!("{field}: {problem}")],
            Err(other) => vec![other.to_string()],
        }
    }

    fn files(&self) -> Vec<NamedFile> {
        let password = self.service.as_ref().map(|service| &service.password_file);
        let mut found = Vec::from_iter(file("service.password_file", password, files::password));
        found.extend(file(
            "credentials_file",
            self.credentials_file.as_ref(),
            files::credentials,
        ));
        if let Some(tls) = &self.client_tls {
            found.extend(tls_files(
                "client_tls",
                [tls.ca.as_ref(), Some(&tls.cert), Some(&tls.key)],
            ));
        }
        for (path, redis) in self.redis.with_paths("redis") {
            found.extend(redis_files(&path, redis.password_file.as_ref(), redis.tls.as_ref()));
        }
        if let Some(enrolment) = &self.enrolment {
            // Enrolment creates these two.
            found.retain(|(_, path, _)| *path != self.tls.cert && *path != self.tls.key);
            found.extend(file("tls.ca", Some(&self.tls.ca), files::readable));
            found.extend(file(
                "enrolment.token_file",
                Some(&enrolment.token_file),
                files::readable,
            ));
        }
        found
    }

    fn addresses(&self) -> Vec<(String, &str)> {
        let supervisors = self
            .supervisors
            .iter()
            .map(|(id, address)| (format!("supervisors.{id}"), address.as_str()));
        let redis = self
            .redis
            .with_paths("redis")
            .flat_map(|(path, redis)| listed(&format!("{path}.nodes"), &redis.nodes));
        let s3 = self
            .s3
            .with_paths("s3")
            .flat_map(|(path, s3)| listed(&format!("{path}.gateways"), &s3.gateways));
        supervisors.chain(redis).chain(s3).collect()
    }

    fn certificates(&self) -> Option<(&TlsFiles, Expected<'_>)> {
        let expected = Expected {
            role: Role::Router,
            name: self.router.as_str(),
            clusters: vec![self.cluster.as_str()],
            host: None,
        };
        Some((&self.tls, expected))
    }
}

impl RoleConfig for quorate_backup::Config {
    fn validation_errors(&self) -> Vec<String> {
        Self::complaints(self)
    }

    fn files(&self) -> Vec<NamedFile> {
        let mut found = Vec::new();
        for (field, path) in [
            ("repository.key_file", &self.repository.key_file),
            ("repository.credentials_file", &self.repository.credentials_file),
            ("repository.ca_file", &self.repository.ca_file),
            ("mariadb_include", &self.mariadb_include),
        ] {
            found.extend(file(field, path.as_ref(), files::readable));
        }
        for (name, it) in &self.mariadb {
            found.extend(file(
                &format!("mariadb.{name}.password_file"),
                Some(&it.password_file),
                files::password,
            ));
        }
        for (name, it) in &self.redis {
            found.extend(redis_files(
                &format!("redis.{name}"),
                it.password_file.as_ref(),
                it.tls.as_ref(),
            ));
        }
        for (name, it) in &self.seaweedfs {
            found.extend(file(
                &format!("seaweedfs.{name}.credentials_file"),
                it.credentials_file.as_ref(),
                files::readable,
            ));
        }
        for (list, paths) in [("configs", &self.files.configs), ("secrets", &self.files.secrets)] {
            for (index, path) in paths.iter().enumerate() {
                let check: Check = if path.is_dir() {
                    files::directory
                } else {
                    files::readable
                };
                found.extend(file(&format!("files.{list}[{index}]"), Some(path), check));
            }
        }
        found
    }

    fn addresses(&self) -> Vec<(String, &str)> {
        let mut found = listed("supervisors", &self.supervisors);
        found.extend(
            self.mariadb
                .iter()
                .map(|(name, it)| (format!("mariadb.{name}.router"), it.router.as_str())),
        );
        found.extend(
            self.redis
                .iter()
                .map(|(name, it)| (format!("redis.{name}.router"), it.router.as_str())),
        );
        found
    }

    fn certificates(&self) -> Option<(&TlsFiles, Expected<'_>)> {
        let expected = Expected {
            role: Role::Backup,
            name: &self.id,
            clusters: vec![&self.tier],
            host: None,
        };
        Some((&self.tls, expected))
    }
}

impl RoleConfig for quorate_registry::Config {
    fn validation_errors(&self) -> Vec<String> {
        Self::complaints(self)
    }

    fn files(&self) -> Vec<NamedFile> {
        let password = file(
            "mariadb.password_file",
            Some(&self.mariadb.password_file),
            files::password,
        );
        let key = file("s3.secret_key_file", Some(&self.s3.secret_key_file), files::password);
        password.into_iter().chain(key).collect()
    }

    fn addresses(&self) -> Vec<(String, &str)> {
        vec![("mariadb.address".to_owned(), self.mariadb.address.as_str())]
    }

    fn key_error(&self) -> Option<String> {
        let error = quorate_registry::server::check_credentials(self).err()?;
        Some(format!("{error}; {}", error.hint))
    }
}

impl RoleConfig for quorate_registry::syncer::Config {
    fn validation_errors(&self) -> Vec<String> {
        Self::complaints(self)
    }

    fn files(&self) -> Vec<NamedFile> {
        let token = file("token_file", Some(&self.token_file), files::readable);
        let ca = file("ca_file", self.ca_file.as_ref(), files::readable);
        token.into_iter().chain(ca).collect()
    }

    fn addresses(&self) -> Vec<(String, &str)> {
        vec![("triton".to_owned(), self.triton.as_str())]
    }
}

fn file(field: &str, path: Option<&PathBuf>, check: Check) -> Option<NamedFile> {
    path.map(|path| (field.to_owned(), path.clone(), check))
}

/// The `ca`, `cert` and `key` of a section.
fn tls_files(section: &str, paths: [Option<&PathBuf>; 3]) -> Vec<NamedFile> {
    let paths = ["ca", "cert", "key"].into_iter().zip(paths);
    paths
        .filter_map(|(name, path)| file(&format!("{section}.{name}"), path, files::readable))
        .collect()
}

fn redis_files(section: &str, password: Option<&PathBuf>, tls: Option<&RedisTls>) -> Vec<NamedFile> {
    let paths = tls.map(|tls| [Some(&tls.ca), tls.cert.as_ref(), tls.key.as_ref()]);
    let mut found = tls_files(&format!("{section}.tls"), paths.unwrap_or_default());
    found.extend(file(&format!("{section}.password_file"), password, files::password));
    found
}

fn listed<'a>(field: &str, addresses: &'a [String]) -> Vec<(String, &'a str)> {
    let addresses = addresses.iter().enumerate();
    addresses
        .map(|(index, address)| (format!("{field}[{index}]"), address.as_str()))
        .collect()
}
