//! The registry's page. Its files are public; it requests a token and then uses the REST API.

use axum::Router;
use axum::routing::{MethodRouter, get};
use http::header::{CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, X_CONTENT_TYPE_OPTIONS};

const SCRIPT: &str = "text/javascript; charset=utf-8";
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src data:; \
                      base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

pub(super) fn router() -> Router {
    Router::new()
        .route("/", file("text/html; charset=utf-8", include_str!("page/index.html")))
        .route("/main.js", file(SCRIPT, include_str!("page/main.js")))
        .route("/cards.js", file(SCRIPT, include_str!("page/cards.js")))
        .route("/dom.js", file(SCRIPT, quorate_api::page::DOM))
        .route("/style.css", file("text/css; charset=utf-8", quorate_api::page::STYLE))
}

fn file(content_type: &'static str, content: &'static str) -> MethodRouter {
    get(move || async move {
        let headers = [
            (CONTENT_TYPE, content_type),
            (CACHE_CONTROL, "no-cache"),
            (CONTENT_SECURITY_POLICY, POLICY),
            (X_CONTENT_TYPE_OPTIONS, "nosniff"),
        ];
        (headers, content)
    })
}
