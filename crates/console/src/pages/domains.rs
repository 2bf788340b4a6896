//! The list of domains, and that of their certificates.

use stentor_admin::operations::domains::certificates::{self, CertificateEntry};
use stentor_admin::operations::domains::hosted::{self, DomainEntry};
use stentor_admin::operations::server::dns;
use stentor_admin::{Operation, OperationResult, ResultPage};

use super::{ACCOUNTS, CERTIFICATES, DOMAINS, GROUPS, ROOMS};
use crate::humanize::{capital, sentence};
use crate::request::{ConsoleRequest, parse_optional};
use crate::view::{ConsolePage, PageLink, StatusTone, TableCard, TableCell, address};

pub(super) async fn list(request: &ConsoleRequest) -> OperationResult<ConsolePage> {
    let after = parse_optional("after", request.parameter("after"))?;
    let ResultPage { entries, has_more, .. } = request.call(&hosted::ListDomains { after }).await?;
    let is_global = request.caller.domain.is_none();
    let mut table = TableCard::new("", &["Domain", "State", "Settings"], "There are no more domains.");
    for DomainEntry { domain, state, step, profile, tenant, .. } in &entries {
        let tone = if state == "open" { StatusTone::Good } else { StatusTone::Warn };
        let erasing = step.as_ref().map(|step| format!("erasing {step}")).unwrap_or_default();
        let settings =
            profile.as_ref().map_or("configuration file".to_owned(), |name| format!("profile {name}"));
        let tenant = tenant.as_ref().map(|name| format!("tenant {name}")).unwrap_or_default();
        let cells = vec![
            TableCell::text(domain),
            TableCell::badge(capital(state), tone).with_note(erasing),
            TableCell::text(settings).with_note(tenant),
        ];
        let values = [("domain", domain.as_str())];
        // A host of the configuration changes only there.
        let change = |label, metadata| {
            if profile.is_some() && is_global { request.action(label, metadata, &values) } else { None }
        };
        let actions = [
            Some(PageLink::new("Accounts", address(ACCOUNTS, &values))),
            Some(PageLink::new("Groups", address(GROUPS, &values))),
            Some(PageLink::new("Rooms", address(ROOMS, &values))),
            if state == "closed" {
                change("Open", &hosted::ReopenDomain::METADATA)
            } else {
                change("Close", &hosted::CloseDomain::METADATA)
            },
            change("Delete", &hosted::RemoveDomain::METADATA),
        ];
        table.add(cells, actions);
    }
    let last = if has_more { entries.last() } else { None };
    table.pages = request.paging_links(last.map(|last| last.domain.as_str()));
    let mut page = ConsolePage::new(DOMAINS, "Domains");
    if is_global {
        page.set_actions([
            request.action("Check DNS", &dns::CheckDns::METADATA, &[]),
            request.action("Add domains", &hosted::AddDomain::METADATA, &[]).map(PageLink::main),
        ]);
    }
    page.add(table);
    Ok(page)
}

pub(super) async fn certificates(request: &ConsoleRequest) -> OperationResult<ConsolePage> {
    let after = parse_optional("after", request.parameter("after"))?;
    let ResultPage { entries, has_more, .. } =
        request.call(&certificates::ListCertificates { after }).await?;
    let mut table = TableCard::new("", &["Domain", "Source", "Expires"], "There are no more domains.");
    let change = |label, metadata, domain: &str| {
        if request.caller.domain.is_none() {
            request.action(label, metadata, &[("domain", domain)])
        } else {
            None
        }
    };
    for CertificateEntry { domain, source, names, expires, order, error, .. } in &entries {
        let (text, tone) = match source.as_str() {
            "none" if order.is_some() => ("Ordered", StatusTone::Warn),
            "none" => ("Missing", StatusTone::Bad),
            "acme" => ("Renews automatically", StatusTone::Good),
            "added" => ("Stored", StatusTone::Plain),
            "files" => ("File", StatusTone::Plain),
            _ => ("Wildcard", StatusTone::Plain),
        };
        let cells = vec![
            TableCell::text(domain).with_note(
                names.iter().filter(|name| *name != domain).cloned().collect::<Vec<_>>().join(", "),
            ),
            TableCell::badge(text, if error.is_some() { StatusTone::Bad } else { tone })
                .with_note(error.as_deref().map(sentence).unwrap_or_default()),
            expires.as_deref().map_or(TableCell::text(""), TableCell::time),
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
