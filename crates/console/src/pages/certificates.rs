//! The list of certificates.

use stentor_admin::operations::domains::certificates::{self, CertificateEntry};
use stentor_admin::{AdminContext, Operation, OperationResult, ResultPage};

use super::CERTIFICATES;
use crate::humanize::sentence;
use crate::limits::CERTIFICATE_WARNING_TIME;
use crate::request::{ConsoleRequest, parse_optional};
use crate::view::{ConsolePage, StatusTone, TableCard, TableCell};

pub(super) async fn list(request: &ConsoleRequest) -> OperationResult<ConsolePage> {
    let after = parse_optional("after", request.parameter("after"))?;
    let ResultPage { entries, has_more, .. } =
        request.call(&certificates::ListCertificates { after }).await?;
    let columns = ["Domain", "State", "Source", "Expires", "Next order"];
    let mut table = TableCard::new("", &columns, "There are no more domains.");
    let change = |label, metadata, domain: &str| {
        if request.caller.domain.is_none() {
            request.action(label, metadata, &[("domain", domain)])
        } else {
            None
        }
    };
    for entry in &entries {
        let CertificateEntry { domain, source, names, expires, order, next_order, .. } = entry;
        let other_names: Vec<&str> =
            names.iter().filter(|name| *name != domain).map(String::as_str).collect();
        let cells = vec![
            TableCell::text(domain).with_note(other_names.join(", ")),
            state(entry, AdminContext::now()),
            TableCell::text(source_name(source)),
            expires.as_deref().map_or(TableCell::text(""), TableCell::time),
            next_order.as_deref().map_or(TableCell::text(""), TableCell::time),
        ];
        let actions = [
            if order.is_some() {
                change("Order now", &certificates::RenewCertificate::METADATA, domain)
            } else {
                change("Upload", &certificates::AddCertificate::METADATA, domain)
            },
            if matches!(source.as_str(), "acme" | "added") {
                change("Delete", &certificates::RemoveCertificate::METADATA, domain)
            } else {
                None
            },
        ];
        table.add(cells, actions);
    }
    let last = if has_more { entries.last() } else { None };
    table.pages = request.paging_links(last.map(|last| last.domain.as_str()));
    let mut page = ConsolePage::new(CERTIFICATES, "Certificates");
    page.intro = "Clients and other servers can only connect to a domain that has a certificate.".to_owned();
    page.add(table);
    Ok(page)
}

fn source_name(source: &str) -> &'static str {
    match source {
        "none" => "",
        "acme" => "Renews automatically",
        "added" => "Stored",
        "files" => "File",
        _ => "Wildcard",
    }
}

/// The gravest state of a certificate, with all its problems below it. `now` is in milliseconds since 1970 UTC.
fn state(entry: &CertificateEntry, now: u64) -> TableCell {
    // The times have the same format, so they compare as text.
    let has_ended_by = |time| entry.expires.as_ref().is_some_and(|end| *end <= AdminContext::timestamp(time));
    let soon = now + CERTIFICATE_WARNING_TIME.as_millis() as u64;
    let (text, tone) = match entry.source.as_str() {
        _ if has_ended_by(now) => ("Expired", StatusTone::Bad),
        "none" if entry.order.is_some() && entry.error.is_none() => ("Ordered", StatusTone::Warn),
        "none" => ("Missing", StatusTone::Bad),
        _ if entry.error.is_some() => ("Fails", StatusTone::Bad),
        _ if entry.expires.is_none() => ("Unreadable", StatusTone::Bad),
        _ if entry.order.is_none() && has_ended_by(soon) => ("Expires soon", StatusTone::Warn),
        _ if !entry.missing_names.is_empty() => ("Incomplete", StatusTone::Warn),
        _ => ("Not expired", StatusTone::Good),
    };
    let missing = entry.missing_names.iter().map(|(name, why)| format!("it does not cover {name}: {why}"));
    let problems: Vec<String> =
        entry.error.iter().cloned().chain(missing).map(|text| sentence(&text)).collect();
    TableCell::badge(text, tone).with_note(problems.join("\n"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn state_follows_the_expiry_and_the_orders() {
        const DAY: u64 = 86_400_000;
        for (source, day, order, error, expected) in [
            ("files", Some(99), None, None, "Expired"),
            ("acme", Some(99), Some("planned"), None, "Expired"),
            ("added", Some(103), None, None, "Expires soon"),
            ("acme", Some(103), Some("planned"), None, "Not expired"),
            ("acme", Some(103), Some("failed"), Some("no DNS record"), "Fails"),
            ("wildcard", Some(160), None, None, "Not expired"),
            ("files", None, None, None, "Unreadable"),
            ("none", None, Some("running"), None, "Ordered"),
            ("none", None, None, None, "Missing"),
        ] {
            let expires = day.map(|day| AdminContext::timestamp(day * DAY));
            let entry = json!({ "domain": "a", "source": source, "names": [], "expires": expires, "order": order,
                "error": error, "missing_names": {} });
            assert_eq!(
                state(&serde_json::from_value(entry).unwrap(), 100 * DAY).text,
                expected,
                "{source} {day:?}"
            );
        }
    }
}
