//! Builds the responses that tests expect from the server.

/// A pattern for an [`error`] whose text contains these words.
pub fn error_with_text(head: &str, kind: &str, condition: &str, words: &str) -> String {
    error(head, kind, condition).replace("</error>", &format!("<text …{words}…</text></error>"))
}

/// The error response to a stanza, as the server serializes it.
pub fn error(head: &str, kind: &str, condition: &str) -> String {
    let name = head.split_whitespace().next().unwrap_or_default().trim_start_matches('<');
    let code = if condition == "item-not-found" { " code='404'" } else { "" };
    format!(
        "{head}<error type='{kind}'{code}><{condition} xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></{name}>"
    )
}
