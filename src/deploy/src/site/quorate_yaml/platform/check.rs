//! Validation of the `platform` section.

use quorate_output::Problem;

use super::{IngressSettings, Platform, ResponseCache, TritonPool};
use crate::site::quorate_yaml::validation::{MAX_LABEL, check_name, check_pod, is_domain, is_label, require, wrong};

/// Leaves room for the prefix and suffixes of a pod's name.
const MAX_POOL_NAME: usize = 24;
/// The syncer's limit: one day.
const MAX_SECONDS: u32 = 86_400;
/// Options that the probes, the Services and the syncer depend on.
const MANAGED_OPTIONS: [&str; 10] = [
    "--allow-grpc",
    "--allow-http",
    "--grpc-port",
    "--http-port",
    "--load-model",
    "--metrics-port",
    "--model-control-mode",
    "--model-repository",
    "--model-store",
    "--strict-readiness",
];
const MODEL_NAME_RULE: &str = "use a model name of letters, digits, `.`, `_` and `-`";

impl Platform {
    /// Validates everything that does not depend on the data tier.
    ///
    /// # Errors
    ///
    /// The first invalid setting.
    pub(crate) fn check(&self) -> Result<(), Problem> {
        let namespace = &self.namespace;
        require(
            is_label(namespace) && namespace != "default" && !namespace.starts_with("kube-"),
            &format!("namespace is {namespace:?}"),
            "use up to 63 of a-z, 0-9 and inner hyphens, and no built-in namespace",
        )?;
        let bucket = &self.registry.bucket;
        require(
            is_bucket(bucket),
            &format!("registry.bucket is {bucket:?}"),
            "use 3 to 63 of a-z, 0-9, inner dots and hyphens",
        )?;
        require(self.registry.replicas > 0, "registry.replicas is 0", "use 1 or more")?;
        check_pod("registry", &self.registry.pod)?;
        for (name, pool) in &self.pools {
            require(
                is_label(name) && name.len() <= MAX_POOL_NAME,
                &format!("pools has the name {name:?}"),
                &format!("use up to {MAX_POOL_NAME} of a-z, 0-9 and inner hyphens"),
            )?;
            let path = format!("pools.{name}");
            pool.check_pod(&path)?;
            pool.check_repository(&path, bucket)?;
            pool.check_options(&path)?;
        }
        self.check_active()?;
        self.ingress.iter().try_for_each(IngressSettings::check)?;
        if let Some(monitoring) = &self.monitoring {
            monitoring.check()?;
        }
        if let Some(tracing) = &self.tracing {
            tracing.check()?;
        }
        self.addons.check()
    }

    fn check_active(&self) -> Result<(), Problem> {
        if self.pools.is_empty() {
            let is_unused = self.active.is_none() && self.ingress.is_none();
            return require(
                is_unused,
                "pools is empty",
                "add a pool, or remove `active` and `ingress`",
            );
        }
        let names = Vec::from_iter(self.pools.keys().map(String::as_str)).join(", ");
        let Some((name, pool)) = self.active_pool().and_then(|name| self.pools.get_key_value(name)) else {
            let value = self
                .active
                .as_ref()
                .map_or_else(|| "not set".to_owned(), |name| format!("{name:?}"));
            return wrong(
                format!("platform.active is {value}"),
                &format!("name the pool that receives traffic: {names}"),
            );
        };
        require(
            pool.replicas > 0 || self.pools.len() == 1,
            &format!("active is {name:?}, which has 0 replicas"),
            "scale that pool up and deploy its models first",
        )
    }
}

impl TritonPool {
    fn check_pod(&self, path: &str) -> Result<(), Problem> {
        let resource = &self.gpu_resource;
        require(
            resource
                .split_once('/')
                .is_some_and(|(domain, name)| is_domain(domain) && is_word(name)),
            &format!("{path}.gpu_resource is {resource:?}"),
            "name an extended resource such as nvidia.com/gpu",
        )?;
        check_name(&format!("{path}.runtime_class"), self.runtime_class.as_deref())?;
        require(
            self.shm_mib >= 64,
            &format!("{path}.shm_mib is {}", self.shm_mib),
            "use at least 64; the unit is MiB",
        )?;
        require(
            self.sidecar || (self.repository.is_none() && !self.uses_redis()),
            &format!("{path}.sidecar is false"),
            "remove it: `repository` and `cache: redis` need the router",
        )?;
        check_pod(path, &self.pod)
    }

    fn check_repository(&self, path: &str, registry_bucket: &str) -> Result<(), Problem> {
        for (key, seconds) in self.rollout.entries() {
            require(
                (1..=MAX_SECONDS).contains(&seconds),
                &format!("{path}.rollout.{key} is {seconds}"),
                &format!("use 1 to {MAX_SECONDS}"),
            )?;
        }
        if let Some(model) = &self.ready_model {
            require(
                is_word(model),
                &format!("{path}.ready_model is {model:?}"),
                MODEL_NAME_RULE,
            )?;
        }
        let Some(repository) = &self.repository else {
            return require(
                self.ready_model.is_none(),
                &format!("{path}.ready_model is set without `repository`"),
                "remove it: with the registry, readiness covers every deployed model",
            );
        };
        let (bucket, prefix) = self.location().unwrap_or_default();
        let problem = format!("{path}.repository is {repository:?}");
        require(
            is_bucket(bucket) && prefix.split('/').all(is_word),
            &problem,
            "write s3://BUCKET/PREFIX without a host, such as s3://models/repository",
        )?;
        require(
            bucket != registry_bucket,
            &problem,
            "use another bucket than the registry's",
        )
    }

    fn check_options(&self, path: &str) -> Result<(), Problem> {
        require(
            !(self.uses_redis() && self.predates_redis()),
            &format!("{path}.cache is redis, which {} does not support", self.image),
            "use `cache: local`, or Triton 23.06 or later",
        )?;
        require(
            self.cache_mib > 0,
            &format!("{path}.cache_mib is 0"),
            "to disable the cache, set `cache: none`",
        )?;
        for argument in &self.args {
            let option = argument.split('=').next().unwrap_or_default();
            let problem = format!("{path}.args has {option:?}");
            require(
                !(option.starts_with("--") && option.contains(' ')),
                &problem,
                "write --OPTION=VALUE",
            )?;
            require(
                !MANAGED_OPTIONS.contains(&option),
                &problem,
                "remove it: Quorate manages this option",
            )?;
            require(
                option != "--cache-config" || self.cache == ResponseCache::None,
                &problem,
                "set `cache: none` to configure the cache yourself",
            )?;
        }
        for name in self.env.keys() {
            let problem = format!("{path}.env has {name:?}");
            require(
                is_word(name) && !name.starts_with(|it: char| it.is_ascii_digit()),
                &problem,
                "use letters, digits and `_`, and no digit first",
            )?;
            require(
                name != "AWS_EC2_METADATA_DISABLED",
                &problem,
                "remove it: it is always true",
            )?;
        }
        Ok(())
    }
}

impl IngressSettings {
    fn check(&self) -> Result<(), Problem> {
        check_name("ingress.class", self.class.as_deref())?;
        check_name("ingress.tls_secret", self.tls_secret.as_deref())?;
        match &self.host {
            Some(host) => require(
                is_domain(host.strip_prefix("*.").unwrap_or(host)) && host.parse::<std::net::Ipv4Addr>().is_err(),
                &format!("ingress.host is {host:?}"),
                "write a lower-case DNS name without scheme or port; for access by IP address, omit it",
            ),
            None => require(
                self.tls_secret.is_none(),
                "ingress.tls_secret is set without `host`",
                "set `host` to the certificate's name",
            ),
        }?;
        require(
            !self.grpc || self.models.is_empty(),
            "ingress.grpc is set together with `models`",
            "remove one: gRPC paths do not name the model, so all models would be exposed",
        )?;
        for model in &self.models {
            require(
                is_word(model),
                &format!("ingress.models has {model:?}"),
                MODEL_NAME_RULE,
            )?;
        }
        for key in self.annotations.keys() {
            require(
                key.splitn(2, '/').all(is_word),
                &format!("ingress.annotations has {key:?}"),
                "write DOMAIN/NAME",
            )?;
        }
        Ok(())
    }
}

fn is_bucket(text: &str) -> bool {
    (3..=MAX_LABEL).contains(&text.len()) && is_domain(text)
}

/// Whether `text` is a path segment that needs no escaping.
fn is_word(text: &str) -> bool {
    !text.is_empty()
        && !text.starts_with('.')
        && text.chars().all(|it| it.is_ascii_alphanumeric() || "._-".contains(it))
}
