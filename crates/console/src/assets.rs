//! The style sheet, the script and the logo. They are part of the program, and need no login.

use std::sync::LazyLock;

use actix_web::http::header::{CACHE_CONTROL, X_CONTENT_TYPE_OPTIONS};
use actix_web::{HttpResponse, web};
use sha2::{Digest as _, Sha256};

const SCRIPT: &str = include_str!("assets/console.js");
const LOGO: &str = include_str!("assets/logo.svg");

static STYLE: LazyLock<String> =
    LazyLock::new(|| [stentor_http::browser::STYLE, include_str!("assets/console.css")].concat());

/// A digest of the assets, which pages add to their URLs. It changes with the files, so browsers may cache them.
pub(crate) fn version() -> &'static str {
    static VERSION: LazyLock<String> = LazyLock::new(|| {
        let hash = Sha256::new().chain_update(&*STYLE).chain_update(SCRIPT).finalize();
        hash.iter().take(6).map(|byte| format!("{byte:02x}")).collect()
    });
    &VERSION
}

pub(crate) fn routes(app: &mut web::ServiceConfig) {
    app.route("/console/console.css", web::get().to(async || file("text/css; charset=utf-8", &STYLE)))
        .route("/console/console.js", web::get().to(async || file("text/javascript; charset=utf-8", SCRIPT)))
        .route("/console/logo.svg", web::get().to(async || file("image/svg+xml", LOGO)));
}

fn file(media_type: &str, content: &'static str) -> HttpResponse {
    HttpResponse::Ok()
        .insert_header((CACHE_CONTROL, "max-age=3600"))
        .insert_header((X_CONTENT_TYPE_OPTIONS, "nosniff"))
        .content_type(media_type)
        .body(content)
}
