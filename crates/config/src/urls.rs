//! Parses the URLs in settings.

use url::{Host, Position, Url};

/// Parses a URL, and keeps its host name and its port as they are written. The scheme of the result has a prefix.
///
/// For `http` and `https`, [`Url`] follows the rules of browsers: it drops a default port, changes the case of a name,
/// and refuses a name such as `minio.1`. It does none of this for an unknown scheme.
pub fn parse_verbatim_url(text: &str) -> Option<Url> {
    Url::parse(&format!("verbatim+{text}")).ok()
}

/// True if the text is `https://` or `http://`, a host, an optional port, and nothing else. The host is an IPv6 address
/// in brackets, or a name that `is_valid_name` accepts.
pub(super) fn is_http_origin(text: &str, is_valid_name: impl Fn(&str) -> bool) -> bool {
    if !text.starts_with("https://") && !text.starts_with("http://") {
        return false;
    }
    // The port may have a plus sign.
    let text = text.replacen(":+", ":", 1);
    // The parser would silently drop an empty user name, an empty port and white space.
    if text.contains('@') || text.ends_with(':') || !text.bytes().all(|byte| byte.is_ascii_graphic()) {
        return false;
    }
    let Some(url) = parse_verbatim_url(&text) else { return false };
    if url.port() == Some(0) || !url[Position::AfterPort..].is_empty() {
        return false;
    }
    match url.host() {
        Some(Host::Domain(name)) => is_valid_name(name),
        Some(Host::Ipv4(_) | Host::Ipv6(_)) => true,
        None => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn host_name_and_default_port_stay_as_written() {
        let url = parse_verbatim_url("https://Chat.Example.org:443/xmpp").unwrap();
        assert_eq!(url.host_str(), Some("Chat.Example.org"));
        assert_eq!(url.port(), Some(443));
        assert_eq!(url.path(), "/xmpp");
    }

    #[test]
    fn origin_has_only_a_scheme_a_host_and_a_port() {
        for text in ["http://minio.1", "https://xn--a", "https://a:443", "https://a:+80", "http://[::1]:1"] {
            assert!(is_http_origin(text, |_| true), "{text}");
        }
        for text in [
            "HTTPS://a",
            "https:a",
            "https://",
            "https://:1",
            "https://@a",
            "https://a:",
            "https://a:0",
            "https://a ",
            "https://a/",
            "https://a?",
            "https://a#",
        ] {
            assert!(!is_http_origin(text, |_| true), "{text}");
        }
    }
}
