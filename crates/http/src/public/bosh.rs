//! `/bosh`: streams for clients that can only send HTTP requests (XEP-0124). The requests are passed on unchanged.

use std::fmt;
use std::future::Future;
use std::net::{IpAddr, Ipv4Addr};
use std::pin::Pin;

use actix_web::http::StatusCode;
use actix_web::{HttpRequest, HttpResponse, web};

use super::routes::{OPTIONS, cors_response, preflight};
use super::{ConnectionPurpose, PublicSite};
use crate::limits::BOSH_BYTES_MAX;

/// A future that resolves to the body of a BOSH response.
pub type BoshResponseFuture = Pin<Box<dyn Future<Output = String>>>;

/// Handles BOSH requests. The function gets the client's address and the request's body.
pub struct BoshHandler(pub Box<dyn Fn(IpAddr, Vec<u8>) -> BoshResponseFuture + Send + Sync>);

impl fmt::Debug for BoshHandler {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("BoshRequests")
    }
}

pub(super) fn routes(app: &mut web::ServiceConfig) {
    let resource = web::resource("/bosh").app_data(web::PayloadConfig::new(BOSH_BYTES_MAX));
    app.service(
        resource
            .route(web::post().to(post))
            .route(web::get().to(page))
            .route(web::method(OPTIONS).to(|| async { preflight("GET, POST") })),
    );
}

async fn post(request: HttpRequest, body: web::Bytes, site: web::Data<PublicSite>) -> HttpResponse {
    let address = request.peer_addr().map_or(Ipv4Addr::UNSPECIFIED.into(), |address| address.ip());
    let response_body = (site.bosh.0)(address, body.to_vec()).await;
    let mut response = cors_response(StatusCode::OK);
    if request.app_data() == Some(&ConnectionPurpose::Pages) {
        // The connection would hold a permit for files and pages for the whole session. The next one counts as BOSH.
        response.force_close();
    }
    // XEP-0124 5
    response.content_type("text/xml; charset=utf-8").body(response_body)
}

async fn page() -> HttpResponse {
    let text = "This is the BOSH endpoint (XEP-0124) for XMPP clients. To chat in a browser, open /chat.\n";
    cors_response(StatusCode::OK).content_type("text/plain; charset=utf-8").body(text)
}
