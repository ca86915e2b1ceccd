//! Events, as `kubectl describe` and `kubectl events` show them.

use http::StatusCode;
use k8s_openapi::api::core::v1::{self, EventSource, ObjectReference};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::Timestamp;
use kube::api::{Api, ObjectMeta, PostParams};

use crate::client::{Kubernetes, ignore_status, with_timeout};
use crate::error::KubernetesError;
use crate::pod::Object;

/// A Kubernetes event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Event {
    /// The object that the event concerns.
    pub involved_object: Object,
    /// Distinguishes events of the same millisecond.
    pub index: u64,
    /// The time of the event, in Unix milliseconds.
    pub at_unix_ms: u64,
    /// One word in `CamelCase`.
    pub reason: String,
    /// The description, as one sentence.
    pub message: String,
    /// Whether the type is `Warning` instead of `Normal`.
    pub warning: bool,
}

impl Kubernetes {
    /// Publishes an event. Its name is deterministic, so publishing it again from any supervisor has no effect.
    ///
    /// # Errors
    /// If the permission to create events is missing, or the API server does not respond.
    pub async fn publish(&self, event: Event) -> Result<(), KubernetesError> {
        let at = Timestamp::from_millisecond(event.at_unix_ms.cast_signed())
            .ok()
            .map(Time);
        let event = v1::Event {
            metadata: ObjectMeta {
                name: Some(format!(
                    "{}.{:x}.{}",
                    event.involved_object.name, event.at_unix_ms, event.index
                )),
                ..ObjectMeta::default()
            },
            involved_object: ObjectReference {
                api_version: Some(event.involved_object.api_version),
                kind: Some(event.involved_object.kind),
                namespace: Some(self.namespace.clone()),
                name: Some(event.involved_object.name),
                uid: Some(event.involved_object.uid),
                ..ObjectReference::default()
            },
            source: Some(EventSource {
                component: Some("quorate".to_owned()),
                host: None,
            }),
            type_: Some(if event.warning { "Warning" } else { "Normal" }.to_owned()),
            reason: Some(event.reason),
            message: Some(event.message),
            count: Some(1),
            first_timestamp: at.clone(),
            last_timestamp: at,
            ..v1::Event::default()
        };
        let events: Api<v1::Event> = Api::namespaced(self.client.clone(), &self.namespace);
        let answer = with_timeout("publish an event", events.create(&PostParams::default(), &event)).await;
        ignore_status(StatusCode::CONFLICT, answer)
    }
}
