//! Reads and writes the Secrets of the client's namespace.

use std::collections::BTreeMap;
use std::fmt;

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1;
use kube::api::{Api, ObjectMeta, PostParams};

use crate::client::{Kubernetes, with_timeout};
use crate::error::KubernetesError;

/// A Secret as it was read.
#[derive(Clone)]
pub struct Secret {
    /// The Secret's data by key. Empty if the Secret does not exist.
    pub files: BTreeMap<String, Vec<u8>>,
    metadata: ObjectMeta,
    type_: Option<String>,
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Secret")
            .field("name", &self.metadata.name)
            .finish_non_exhaustive()
    }
}

impl Kubernetes {
    /// Reads a Secret. A missing one is returned as empty.
    ///
    /// # Errors
    /// If the permission to read it is missing, or the API server does not respond.
    pub async fn secret(&self, name: &str) -> Result<Secret, KubernetesError> {
        let found = with_timeout("read a secret", self.secrets().get_opt(name)).await?;
        let mut secret = found.unwrap_or_default();
        secret.metadata.name = Some(name.to_owned());
        let files = secret.data.into_iter().flatten();
        Ok(Secret {
            files: files.map(|(name, bytes)| (name, bytes.0)).collect(),
            metadata: secret.metadata,
            type_: secret.type_,
        })
    }

    /// Replaces the data of a Secret, or creates it.
    ///
    /// # Errors
    /// If it was created or changed since it was read, a permission is missing, or the API server does not respond.
    pub async fn write_secret(&self, read: Secret, files: BTreeMap<String, Vec<u8>>) -> Result<(), KubernetesError> {
        let secret = v1::Secret {
            metadata: read.metadata,
            type_: read.type_,
            data: Some(
                files
                    .into_iter()
                    .map(|(name, bytes)| (name, ByteString(bytes)))
                    .collect(),
            ),
            ..v1::Secret::default()
        };
        let (secrets, params) = (self.secrets(), PostParams::default());
        match (&secret.metadata.name, &secret.metadata.resource_version) {
            (Some(name), Some(_)) => with_timeout("change a secret", secrets.replace(name, &params, &secret)).await?,
            _ => with_timeout("make a secret", secrets.create(&params, &secret)).await?,
        };
        Ok(())
    }

    fn secrets(&self) -> Api<v1::Secret> {
        Api::namespaced(self.client.clone(), &self.namespace)
    }
}
