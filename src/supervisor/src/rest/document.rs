//! The OpenAPI document, and the routes that it is made from.

use std::sync::Arc;

use axum::Json;
use axum::response::IntoResponse;
use utoipa::openapi::OpenApi as Document;
use utoipa::openapi::security::{HttpAuthScheme, HttpBuilder, SecurityScheme};
use utoipa::{Modify, OpenApi};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::api::Api;
use super::{act, availability, backup, control, health, jobs, read, redis, seaweedfs, sign, watch};

#[derive(OpenApi)]
#[openapi(
    info(title = "Quorate", description = "The admin API for MariaDB, Redis Cluster and SeaweedFS.",
        license(name = "Apache-2.0", identifier = "Apache-2.0")),
    components(schemas(quorate_api::rest::OperationReply)),
    modifiers(&Bearer),
    tags(
        (name = "read", description = "Status, findings, events and jobs"),
        (name = "act", description = "Operations; each is committed with an audit event"),
        (name = "pods", description = "What routers in Kubernetes pods ask for, with their service account's token"),
        (name = "health", description = "Probes and metrics; no token needed"),
    )
)]
struct ApiDoc;

struct Bearer;

impl Modify for Bearer {
    fn modify(&self, document: &mut Document) {
        let scheme = HttpBuilder::new().scheme(HttpAuthScheme::Bearer).description(Some(
            "A token whose hash is in the tokens file, with the role viewer, operator or admin",
        ));
        let components = document.components.get_or_insert_default();
        components.add_security_scheme("bearer", SecurityScheme::Http(scheme.build()));
    }
}

/// Every documented route.
pub(super) fn routes() -> OpenApiRouter<Arc<Api>> {
    OpenApiRouter::with_openapi(ApiDoc::openapi())
        .routes(routes!(read::whoami))
        .routes(routes!(read::status))
        .routes(routes!(read::history))
        .routes(routes!(availability::availability))
        .routes(routes!(availability::notify_test))
        .routes(routes!(read::epochs))
        .routes(routes!(read::epoch))
        .routes(routes!(read::explain))
        .routes(routes!(read::doctor))
        .routes(routes!(read::events))
        .routes(routes!(watch::events))
        .routes(routes!(read::raft))
        .routes(routes!(read::routes))
        .routes(routes!(watch::routes))
        .routes(routes!(act::switchover))
        .routes(routes!(act::rebuild))
        .routes(routes!(control::pause))
        .routes(routes!(control::resume))
        .routes(routes!(control::remove))
        .routes(routes!(control::maintenance))
        .merge(redis::routes())
        .merge(seaweedfs::routes())
        .merge(backup::routes())
        .routes(routes!(act::adopt_event))
        .routes(routes!(jobs::jobs))
        .routes(routes!(jobs::job))
        .routes(routes!(jobs::cancel_job))
        .routes(routes!(act::transfer))
        .routes(routes!(act::remove_supervisor))
        .routes(routes!(sign::router_certificate))
        .routes(routes!(health::healthz))
        .routes(routes!(health::readyz))
        .routes(routes!(health::metrics))
}

/// The REST API as an OpenAPI document.
#[must_use]
pub fn openapi() -> Document {
    routes().into_openapi()
}

/// This API as an OpenAPI document.
pub(super) async fn serve_document() -> impl IntoResponse {
    Json(openapi())
}

#[cfg(test)]
mod tests {
    #[test]
    fn every_path_is_documented_and_every_error_code_is_in_the_document() {
        let document = serde_json::to_value(super::openapi()).unwrap();
        let paths = document["paths"].as_object().unwrap();
        for path in [
            "/v1/status",
            "/v1/switchover",
            "/v1/rebuild",
            "/v1/events/stream",
            "/v1/raft/transfer",
            "/healthz",
        ] {
            assert!(paths.contains_key(path), "{path}");
        }
        for path in [
            "/v1/switchover",
            "/v1/rebuild",
            "/v1/pause",
            "/v1/resume",
            "/v1/maintenance",
            "/v1/jobs/{id}/cancel",
            "/v1/redis/reshard",
            "/v1/storage/policy",
            "/v1/raft/transfer",
        ] {
            for status in ["400", "404", "413", "415", "422"] {
                let answers = &paths[path]["post"]["responses"];
                assert!(answers.get(status).is_some(), "{path} may answer {status}: {answers}");
            }
        }
        for (path, item) in paths.iter().filter(|(_, item)| item["get"]["parameters"].is_array()) {
            for status in ["400", "403", "404", "422"] {
                assert!(
                    item["get"]["responses"].get(status).is_some(),
                    "{path} may answer {status}"
                );
            }
        }
        let codes = document["components"]["schemas"]["ErrorCode"]["enum"]
            .as_array()
            .unwrap();
        assert!(codes.iter().any(|code| code == "not_leader"), "{codes:?}");
    }
}
