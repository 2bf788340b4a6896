//! The apps that the server's pages recommend.

use std::fmt::Write as _;

use actix_web::http::header::USER_AGENT;

use super::PageLayout;

/// A platform, the `User-Agent` substrings that identify it, and its apps.
type PlatformApps = (&'static str, &'static [&'static str], &'static [(&'static str, &'static str)]);

const PLATFORMS: &[PlatformApps] = &[
    (
        "Android",
        &["Android"],
        &[
            ("Conversations", "https://play.google.com/store/apps/details?id=eu.siacs.conversations"),
            ("Conversations (F-Droid)", "https://f-droid.org/packages/eu.siacs.conversations/"),
        ],
    ),
    (
        "iPhone, iPad",
        &["iPhone", "iPad"],
        &[
            ("Monal", "https://apps.apple.com/app/id317711500"),
            ("Siskin IM", "https://apps.apple.com/app/id1153516838"),
        ],
    ),
    ("Windows", &["Windows"], &[("Gajim", "https://gajim.org/download/")]),
    ("macOS", &["Macintosh"], &[("Monal", "https://monal-im.org/install/")]),
    ("Linux", &["Linux"], &[("Gajim", "https://gajim.org/download/"), ("Dino", "https://dino.im/#download")]),
];

/// The apps of all platforms as an HTML list. The visitor's own platform comes first.
pub(super) fn list(page_layout: &PageLayout<'_>) -> String {
    let agent = page_layout
        .request
        .headers()
        .get(USER_AGENT)
        .and_then(|agent| agent.to_str().ok())
        .unwrap_or_default();
    let own = PLATFORMS.iter().find(|system| system.1.iter().any(|name| agent.contains(name)));
    let others = PLATFORMS.iter().filter(|system| own.is_none_or(|own| own.0 != system.0));
    let mut list = "<ul>".to_owned();
    for (system, _, apps) in own.into_iter().chain(others) {
        let links: Vec<_> = apps
            .iter()
            .map(|(name, address)| format!("<a href=\"{address}\"><bdi>{name}</bdi></a>"))
            .collect();
        let _ = write!(
            list,
            "<li><bdi>{system}</bdi>: {}</li>",
            links.join(&format!(" {} ", page_layout.language.text("or")))
        );
    }
    list + "</ul>"
}
