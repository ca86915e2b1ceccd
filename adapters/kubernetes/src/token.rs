//! Authenticates a pod's service account token with a `TokenReview`.

use k8s_openapi::api::authentication::v1::{TokenReview, TokenReviewSpec, UserInfo};
use kube::api::{Api, PostParams};

use crate::client::{Kubernetes, with_timeout};
use crate::error::KubernetesError;

const ACCOUNT_PREFIX: &str = "system:serviceaccount:";
const POD_NAME: &str = "authentication.kubernetes.io/pod-name";

/// An authenticated pod.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PodIdentity {
    /// Its namespace.
    pub namespace: String,
    /// Its service account.
    pub service_account: String,
    /// Its name.
    pub pod: String,
}

impl Kubernetes {
    /// Has the API server authenticate a token. A token is valid only for its audience, and only while its pod exists.
    ///
    /// # Errors
    /// [`KubernetesError::Token`] if it is not the token of a pod; another variant if the request fails.
    pub async fn review(&self, token: &str, audience: &str) -> Result<PodIdentity, KubernetesError> {
        let review = TokenReview {
            spec: TokenReviewSpec {
                token: Some(token.to_owned()),
                audiences: Some(vec![audience.to_owned()]),
            },
            ..TokenReview::default()
        };
        let reviews: Api<TokenReview> = Api::all(self.client.clone());
        let answer = with_timeout("review a token", reviews.create(&PostParams::default(), &review)).await?;
        let rejected = |why: &str| KubernetesError::Token(why.to_owned());
        let status = answer.status.ok_or_else(|| rejected("the answer has no status"))?;
        if status.authenticated != Some(true) {
            return Err(rejected(status.error.as_deref().unwrap_or("it is not valid")));
        }
        // A server without audience support omits the field, and would accept a token issued for any purpose.
        if !status.audiences.unwrap_or_default().iter().any(|it| it == audience) {
            return Err(rejected("it was issued for another audience"));
        }
        let user = status.user.ok_or_else(|| rejected("it names no user"))?;
        identity(&user).ok_or_else(|| rejected("it is not bound to a pod; use a projected token"))
    }
}

fn identity(user: &UserInfo) -> Option<PodIdentity> {
    let account = user.username.as_deref()?.strip_prefix(ACCOUNT_PREFIX)?;
    let (namespace, service_account) = account.split_once(':')?;
    let pod = user.extra.as_ref()?.get(POD_NAME)?.first()?;
    Some(PodIdentity {
        namespace: namespace.to_owned(),
        service_account: service_account.to_owned(),
        pod: pod.clone(),
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn only_a_token_that_is_bound_to_a_pod_names_one() {
        let mut user = UserInfo {
            username: Some("system:serviceaccount:apps:web".to_owned()),
            ..UserInfo::default()
        };
        assert_eq!(identity(&user), None);
        let pod = vec!["web-7d9c-x2x4z".to_owned()];
        user.extra = Some(BTreeMap::from([(POD_NAME.to_owned(), pod)]));
        let found = identity(&user).unwrap();
        assert_eq!(
            (found.namespace.as_str(), found.service_account.as_str()),
            ("apps", "web")
        );
        assert_eq!(found.pod, "web-7d9c-x2x4z");
        user.username = Some("admin".to_owned());
        assert_eq!(identity(&user), None);
    }
}
