//! Verifies service account tokens without contacting the API server.

use http::{Request, Uri};
use jsonwebtoken::jwk::JwkSet;
use jsonwebtoken::{DecodingKey, Validation, decode, decode_header};
use serde::Deserialize;

use crate::client::{Kubernetes, with_timeout};
use crate::error::KubernetesError;
use crate::token::PodIdentity;

/// The public keys with which the API server signs tokens.
#[derive(Debug, Clone)]
pub struct TokenKeys(JwkSet);

#[derive(Deserialize)]
struct Claims {
    #[serde(rename = "kubernetes.io")]
    binding: Binding,
}

#[derive(Deserialize)]
struct Binding {
    namespace: String,
    serviceaccount: Named,
    pod: Option<Named>,
}

#[derive(Deserialize)]
struct Named {
    name: String,
}

impl Kubernetes {
    /// Fetches the signing keys. The built-in role `system:service-account-issuer-discovery` permits this to every
    /// service account.
    ///
    /// # Errors
    /// If that permission was removed, or the API server does not respond.
    pub async fn token_keys(&self) -> Result<TokenKeys, KubernetesError> {
        let mut request = Request::new(Vec::new());
        *request.uri_mut() = Uri::from_static("/openid/v1/jwks");
        Ok(TokenKeys(
            with_timeout("return its token signing keys", self.client.request(request)).await?,
        ))
    }
}

impl TokenKeys {
    /// Verifies a token's signature, audience and validity period, and returns its pod. Unlike [`Kubernetes::review`],
    /// it cannot check that the pod still exists.
    ///
    /// # Errors
    /// [`KubernetesError::Token`] if it is not the token of a pod.
    pub fn verify(&self, token: &str, audience: &str) -> Result<PodIdentity, KubernetesError> {
        let rejected = |why: &str| KubernetesError::Token(why.to_owned());
        let invalid = |error: jsonwebtoken::errors::Error| rejected(&error.to_string());
        let key_id = decode_header(token).map_err(invalid)?.kid;
        let key = key_id.and_then(|name| self.0.find(&name));
        let key = key.ok_or_else(|| rejected("no key of this cluster has signed it"))?;
        let key = DecodingKey::from_jwk(key).map_err(invalid)?;
        // The key determines the allowed algorithms; the token's header is not trusted.
        let mut validation = Validation::new_for_family(key.family());
        validation.set_audience(&[audience]);
        validation.set_required_spec_claims(&["exp", "aud"]);
        validation.validate_nbf = true;
        let binding = decode::<Claims>(token, &key, &validation)
            .map_err(invalid)?
            .claims
            .binding;
        let pod = binding
            .pod
            .ok_or_else(|| rejected("it is not bound to a pod; use a projected token"))?;
        Ok(PodIdentity {
            namespace: binding.namespace,
            service_account: binding.serviceaccount.name,
            pod: pod.name,
        })
    }
}

#[cfg(test)]
mod tests {
    use jsonwebtoken::jwk::Jwk;
    use jsonwebtoken::{Algorithm, EncodingKey, Header, encode, get_current_timestamp};
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn only_a_present_token_of_a_pod_for_this_audience_from_this_cluster_counts() {
        let pair = || rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        let key = || EncodingKey::from_ec_der(pair().serialized_der());
        let (ours, foreign, now) = (key(), key(), get_current_timestamp());
        let mut public = Jwk::from_encoding_key(&ours, Algorithm::ES256).unwrap();
        public.common.key_id = Some("one".to_owned());
        let keys = TokenKeys(JwkSet { keys: vec![public] });
        let verify = |claims: &Value, algorithm, key| {
            let mut header = Header::new(algorithm);
            header.kid = Some("one".to_owned());
            keys.verify(&encode(&header, claims, key).unwrap(), "quorate")
        };
        let good = json!({
            "aud": ["quorate"], "exp": now + 600, "nbf": now,
            "kubernetes.io": {"namespace": "apps", "serviceaccount": {"name": "web"}, "pod": {"name": "web-0"}},
        });
        assert_eq!(verify(&good, Algorithm::ES256, &ours).unwrap().pod, "web-0");
        verify(&good, Algorithm::ES256, &foreign).unwrap_err();
        let shared = EncodingKey::from_secret(&[7; 64]).unwrap();
        verify(&good, Algorithm::HS256, &shared).unwrap_err();
        for (claim, value) in [
            ("/aud", json!(["another"])),
            ("/aud", Value::Null),
            ("/exp", json!(now - 600)),
            ("/nbf", json!(now + 600)),
            ("/kubernetes.io/pod", Value::Null),
        ] {
            let mut bad = good.clone();
            *bad.pointer_mut(claim).unwrap() = value;
            assert!(verify(&bad, Algorithm::ES256, &ours).is_err(), "{claim}");
        }
    }
}
