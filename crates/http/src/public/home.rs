//! `/`: leads a visitor to the chat and to apps.

use actix_web::http::StatusCode;
use actix_web::{HttpRequest, HttpResponse, web};

use super::page::escaped;
use super::{PageLayout, PublicSite, apps, chat};

pub(super) fn routes(app: &mut web::ServiceConfig) {
    app.service(web::resource("/").route(web::get().to(home)).route(web::head().to(home)));
}

async fn home(request: HttpRequest, site: web::Data<PublicSite>) -> HttpResponse {
    let page_layout = PageLayout::new(&request, &site);
    let language = page_layout.language;
    let Some(domain) = page_layout.domain() else {
        return HttpResponse::NotFound().finish();
    };
    let [heading, new, ask] = ["apps", "home-new", "home-ask"].map(|id| language.text(id));
    let account = if site.account.is_some() {
        format!("<p><a href=\"account/\">{}</a></p>", language.text("home-account"))
    } else {
        String::new()
    };
    let content = format!(
        "{}{account}<h2>{heading}</h2><p>{}</p>{}<h2>{new}</h2><p>{ask}</p>",
        chat::button(&page_layout, ""),
        language.format("home-apps", &escaped(&format!("name@{domain}"))),
        apps::list(&page_layout),
    );
    page_layout.page(StatusCode::OK, &language.format("home-title", &domain), &content)
}
