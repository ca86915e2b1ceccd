//! Exports the spans of failovers, jobs and rollouts by OTLP over HTTP.
//!
//! The SDK sends them from its own thread and drops them when its queue is full, so a slow collector delays nothing.

use std::time::{Duration, SystemTime};

use anyhow::Context as _;
use opentelemetry::trace::TracerProvider as _;
use opentelemetry::{Context, KeyValue};
use opentelemetry_http::{Bytes, HttpClient, HttpError, Request, Response};
use opentelemetry_otlp::{Protocol, SpanExporter, WithExportConfig as _, WithHttpConfig as _};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::error::OTelSdkResult;
use opentelemetry_sdk::trace::{
    BatchConfigBuilder, BatchSpanProcessor, SdkTracer, SdkTracerProvider, Span, SpanData, SpanProcessor,
};
use reqwest::Url;

/// Only spans with this target are exported.
pub(super) const TARGET: &str = "quorate::trace";
const PATH: &str = "/v1/traces";
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// Spans that end within this time of the process's exit may be lost.
const BATCH_DELAY: Duration = Duration::from_secs(1);

/// Parses a collector's URL, with or without the path for traces.
pub(super) fn endpoint(text: &str) -> Result<Url, &'static str> {
    let url = Url::parse(text)
        .ok()
        .filter(|url| matches!(url.scheme(), "http" | "https"));
    let mut url = url.ok_or("expected the URL of an OTLP/HTTP receiver, such as http://jaeger:4318")?;
    if !url.username().is_empty() || url.password().is_some() {
        return Err("put credentials into OTEL_EXPORTER_OTLP_HEADERS, not into the URL");
    }
    let path = format!("{}{PATH}", url.path().trim_end_matches('/').trim_end_matches(PATH));
    url.set_path(&path);
    Ok(url)
}

pub(super) fn tracer(endpoint: &Url) -> anyhow::Result<SdkTracer> {
    // Each request has its own runtime, which a pooled connection would not survive.
    let mut client = reqwest::Client::builder()
        .no_proxy()
        .pool_max_idle_per_host(0)
        .timeout(REQUEST_TIMEOUT);
    if endpoint.scheme() == "http" {
        // The container image has no system roots to load.
        client = client.tls_certs_only([]);
    }
    let client = client
        .build()
        .context("loading CA certificates for --otlp-endpoint; set SSL_CERT_FILE")?;
    let exporter = SpanExporter::builder()
        .with_http()
        .with_http_client(BlockingClient(client))
        .with_protocol(Protocol::HttpBinary)
        .with_endpoint(endpoint.as_str())
        .build()
        .context("configuring the OTLP exporter; check the OTEL_EXPORTER_OTLP_* variables")?;
    let config = BatchConfigBuilder::default().with_scheduled_delay(BATCH_DELAY).build();
    let batches = BatchSpanProcessor::builder(exporter).with_batch_config(config).build();
    let service = std::env::var("OTEL_SERVICE_NAME").unwrap_or_else(|_| "quorate".to_owned());
    let resource = Resource::builder()
        .with_service_name(service)
        .with_attribute(KeyValue::new("service.version", env!("CARGO_PKG_VERSION")));
    let provider = SdkTracerProvider::builder()
        .with_resource(resource.build())
        .with_span_processor(Operations(batches));
    Ok(provider.build().tracer("quorate"))
}

/// Drops the spans of libraries, and applies the fields `start_unix_ms` and `end_unix_ms`.
///
/// A failover or a rollout may begin in another process, so it is reported afterwards with its recorded times.
#[derive(Debug)]
struct Operations(BatchSpanProcessor);

impl SpanProcessor for Operations {
    fn on_start(&self, span: &mut Span, context: &Context) {
        self.0.on_start(span, context);
    }

    fn on_end(&self, mut span: SpanData) {
        if take(&mut span, "target").as_deref() == Some(TARGET) {
            span.start_time = take_time(&mut span, "start_unix_ms").unwrap_or(span.start_time);
            let end = take_time(&mut span, "end_unix_ms").unwrap_or(span.end_time);
            // The two times may come from different machines.
            span.end_time = end.max(span.start_time);
            self.0.on_end(span);
        }
    }

    fn force_flush(&self) -> OTelSdkResult {
        self.0.force_flush()
    }

    fn shutdown_with_timeout(&self, timeout: Duration) -> OTelSdkResult {
        self.0.shutdown_with_timeout(timeout)
    }

    fn set_resource(&mut self, resource: &Resource) {
        self.0.set_resource(resource);
    }
}

fn take(span: &mut SpanData, key: &str) -> Option<String> {
    let index = span.attributes.iter().position(|it| it.key.as_str() == key)?;
    Some(span.attributes.remove(index).value.to_string())
}

fn take_time(span: &mut SpanData, key: &str) -> Option<SystemTime> {
    SystemTime::UNIX_EPOCH.checked_add(Duration::from_millis(take(span, key)?.parse().ok()?))
}

/// An HTTP client for the SDK's export thread, which has no Tokio runtime.
#[derive(Debug)]
struct BlockingClient(reqwest::Client);

impl BlockingClient {
    fn send(&self, request: Request<Bytes>) -> anyhow::Result<Response<Bytes>> {
        let request = reqwest::Request::try_from(request)?;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let reply = runtime.block_on(async { self.0.execute(request).await })?;
        let mut response = Response::new(Bytes::new());
        *response.status_mut() = reply.status();
        response.headers_mut().clone_from(reply.headers());
        Ok(response)
    }
}

#[async_trait::async_trait]
impl HttpClient for BlockingClient {
    async fn send_bytes(&self, request: Request<Bytes>) -> Result<Response<Bytes>, HttpError> {
        let result = self.send(request);
        // The SDK retries, but reports no failure.
        let failure = match &result {
            Ok(response) => (!response.status().is_success()).then(|| response.status().to_string()),
            Err(error) => Some(format!("{error:#}")),
        };
        if let Some(error) = failure {
            tracing::warn!(%error, "exporting traces failed; check that --otlp-endpoint is an OTLP/HTTP receiver");
        }
        Ok(result?)
    }
}

#[cfg(test)]
mod tests {
    use super::endpoint;

    #[test]
    fn the_path_for_traces_is_added_once() {
        for text in [
            "http://jaeger:4318",
            "http://jaeger:4318/",
            "http://jaeger:4318/v1/traces",
        ] {
            assert_eq!(endpoint(text).unwrap().as_str(), "http://jaeger:4318/v1/traces");
        }
        assert_eq!(endpoint("https://collector/otlp/").unwrap().path(), "/otlp/v1/traces");
        for text in ["", "jaeger:4318", "grpc://jaeger:4317", "http://user:secret@jaeger"] {
            assert!(endpoint(text).is_err(), "{text}");
        }
    }
}
