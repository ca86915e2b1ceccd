//! Issues certificates to router pods, which authenticate with their service account tokens.

use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwapOption;
use quorate_api::chain;
use quorate_api::pki::{PkiError, RouterAuthority};
use quorate_api::rest::RouterCertificate;
use quorate_kubernetes::{Kubernetes, KubernetesError, PodIdentity, TokenKeys};
use sha2::{Digest as _, Sha256};
use tokio::time::sleep;
use tracing::{info, warn};

use crate::config::RouterCertificatesConfig;

/// How often the API server's keys are fetched, and the delay after a failure.
const KEYS_REFRESH_INTERVAL: Duration = Duration::from_secs(600);
const KEYS_RETRY: Duration = Duration::from_secs(30);
/// The lifetime of a certificate, in days, if no `TokenReview` could confirm that its pod still exists.
const UNREVIEWED_DAYS: u32 = 2;
/// Longest DNS label, and so the longest router id.
const NAME_MAX: usize = 63;
/// The number of hash characters that replace the end of an id that is too long.
const HASH_CHARS: usize = 8;

/// Signs routers' certificates for pods.
#[derive(Debug)]
pub(crate) struct Signer {
    kubernetes: Kubernetes,
    keys: Arc<ArcSwapOption<TokenKeys>>,
    authority: RouterAuthority,
    config: RouterCertificatesConfig,
}

/// Why a pod got no certificate.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SignError {
    #[error(transparent)]
    Kubernetes(#[from] KubernetesError),
    #[error(
        "pods of the service account `{}/{}` may have no router: add it to `kubernetes.routers.service_accounts`",
        _0.namespace, _0.service_account
    )]
    NotAllowed(PodIdentity),
    #[error(transparent)]
    Request(#[from] PkiError),
}

impl Signer {
    pub(crate) fn new(kubernetes: Kubernetes, config: RouterCertificatesConfig) -> Result<Self, PkiError> {
        Ok(Self {
            kubernetes,
            keys: Arc::default(),
            authority: RouterAuthority::load(&config.cert, &config.key)?,
            config,
        })
    }

    /// Caches the API server's token keys for use during its outages. Runs forever.
    pub(crate) fn refresh_keys(&self) -> impl Future<Output = ()> + use<> {
        let (kubernetes, keys) = (self.kubernetes.clone(), self.keys.clone());
        async move {
            loop {
                match kubernetes.token_keys().await {
                    Ok(fetched) => {
                        keys.store(Some(Arc::new(fetched)));
                        sleep(KEYS_REFRESH_INTERVAL).await;
                    }
                    Err(error) => {
                        warn!(
                            error = chain(&error),
                            "cannot fetch the keys of tokens; those known stay in use"
                        );
                        sleep(KEYS_RETRY).await;
                    }
                }
            }
        }
    }

    /// The pod that owns this token, and the lifetime of its certificate in days.
    async fn identify(&self, token: &str) -> Result<(PodIdentity, u32), KubernetesError> {
        let RouterCertificatesConfig { audience, days, .. } = &self.config;
        match (self.kubernetes.review(token, audience).await, self.keys.load_full()) {
            (Err(error), Some(keys)) if error.is_outage() => {
                Ok((keys.verify(token, audience)?, UNREVIEWED_DAYS.min(*days)))
            }
            (reviewed, _) => Ok((reviewed?, *days)),
        }
    }

    /// Signs the certificate request of the pod that owns this token.
    pub(crate) async fn sign(&self, token: &str, cluster: &str, request: &str) -> Result<RouterCertificate, SignError> {
        let (pod, days) = self.identify(token).await?;
        if !self.config.admits(&pod.namespace, &pod.service_account) {
            return Err(SignError::NotAllowed(pod));
        }
        let router = router_id(&pod.namespace, &pod.pod);
        let certificate = self.authority.sign(request, &router, cluster, days)?;
        info!(
            router,
            cluster,
            namespace = pod.namespace,
            pod = pod.pod,
            days,
            "signed a router's certificate"
        );
        Ok(RouterCertificate { router, certificate })
    }
}

/// `NAMESPACE-POD`, shortened to a DNS label. Pods of one name in two namespaces are two routers.
pub(super) fn router_id(namespace: &str, pod: &str) -> String {
    let id = format!("{namespace}-{pod}").replace('.', "-");
    if id.len() <= NAME_MAX {
        return id;
    }
    let hash = Sha256::digest(id.as_bytes());
    let hash: String = hash
        .iter()
        .map(|byte| format!("{byte:02x}"))
        .take(HASH_CHARS / 2)
        .collect();
    let kept: String = id.chars().take(NAME_MAX - HASH_CHARS - 1).collect();
    format!("{}-{hash}", kept.trim_end_matches('-'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_pod_name_becomes_a_short_router_id_that_differs_from_its_siblings() {
        let id = |pod: &str| router_id("apps", pod);
        assert_eq!(id("web-7d9c-x2x4z"), "apps-web-7d9c-x2x4z");
        let long = "a-service-with-a-rather-long-name-in-its-deployment-7d9c4b5f6-";
        let (one, other) = (id(&format!("{long}x2x4z")), id(&format!("{long}q8w7e")));
        assert!(one.len() <= NAME_MAX && one != other, "{one} {other}");
    }
}
