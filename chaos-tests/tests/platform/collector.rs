//! An OTLP/HTTP receiver that decodes the spans sent to it.

use std::sync::{Arc, Mutex};

use axum::body::Bytes;
use axum::routing::post;
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::common::v1::KeyValue;
use opentelemetry_proto::tonic::common::v1::any_value::Value;
use opentelemetry_proto::tonic::trace::v1::Span;
use prost::Message as _;
use quorate_chaos::wait::until;
use tokio::net::TcpListener;
use tokio::task::JoinSet;

pub(crate) struct Collector {
    pub(crate) url: String,
    spans: Arc<Mutex<Vec<Span>>>,
    _server: JoinSet<()>,
}

impl Collector {
    pub(crate) async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let spans: Arc<Mutex<Vec<Span>>> = Arc::default();
        let received = spans.clone();
        let receive = move |body: Bytes| async move {
            for batch in ExportTraceServiceRequest::decode(body).unwrap().resource_spans {
                assert!(has(&batch.resource.unwrap().attributes, "service.name", "quorate"));
                received
                    .lock()
                    .unwrap()
                    .extend(batch.scope_spans.into_iter().flat_map(|it| it.spans));
            }
        };
        let routes = axum::Router::new().route("/v1/traces", post(receive));
        let mut server = JoinSet::new();
        server.spawn(async move { axum::serve(listener, routes).await.unwrap() });
        Self {
            url,
            spans,
            _server: server,
        }
    }

    /// Waits for a span with this name and these attributes.
    #[track_caller]
    pub(crate) fn span(&self, name: &str, attributes: &[(&str, &str)]) -> Span {
        let is_wanted =
            |span: &&Span| span.name == name && attributes.iter().all(|(key, value)| has(&span.attributes, key, value));
        let find = || self.spans.lock().unwrap().iter().find(is_wanted).cloned();
        let waited = until(name, || Ok(find().is_some()));
        assert!(waited.is_ok(), "no {name} with {attributes:?} in {:?}", self.spans);
        find().unwrap()
    }
}

fn has(attributes: &[KeyValue], key: &str, wanted: &str) -> bool {
    let attribute = attributes.iter().find(|it| it.key == key);
    match attribute.and_then(|it| it.value.as_ref()?.value.as_ref()) {
        Some(Value::StringValue(text)) => text == wanted,
        Some(Value::IntValue(number)) => wanted.parse() == Ok(*number),
        _ => false,
    }
}
