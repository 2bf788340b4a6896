//! `/`: leads a visitor to the chat and to apps.

use actix_web::http::StatusCode;
use actix_web::{HttpRequest, HttpResponse, web};

use super::page::{escaped, page};
use super::{Site, apps, chat};

pub(super) fn routes(app: &mut web::ServiceConfig) {
    app.service(web::resource("/").route(web::get().to(home)).route(web::head().to(home)));
}

async fn home(request: HttpRequest, site: web::Data<Site>) -> HttpResponse {
    let Some(domain) = site.domain(request.connection_info().host()) else {
        return HttpResponse::NotFound().finish();
    };
    let content = format!(
        "{}<h2>Chat with an app</h2><p>Log in with your address, such as name@{}. Any app for XMPP works, for \
         example:</p>{}<h2>No account yet?</h2><p>Ask the people who run this server for an invitation.</p>",
        chat::button(&site, ""),
        escaped(&domain.name),
        apps::list(&request),
    );
    page(StatusCode::OK, &format!("Chat at {}", domain.name), &content)
}
