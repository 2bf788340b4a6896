//! The list of domains, and that of their certificates.

use stentor_admin::operations::certificates::{self, CertificateEntry};
use stentor_admin::operations::dns;
use stentor_admin::operations::domains::{self, DomainEntry};
use stentor_admin::{Answer, Operation, Page as List};

use super::{ACCOUNTS, CERTIFICATES, DOMAINS, GROUPS, ROOMS};
use crate::view::{Cell, Link, Page, Table, Tone, address};
use crate::visit::{Visit, parse_optional};
use crate::words::{capital, sentence};

pub(super) async fn list(visit: &Visit) -> Answer<Page> {
    let after = parse_optional("after", visit.parameter("after"))?;
    let List { entries, has_more, .. } = visit.call(&domains::List { after }).await?;
    let is_global = visit.caller.domain.is_none();
    let mut table = Table::new("", &["Domain", "State", "Settings"], "There are no more domains.");
    for DomainEntry { domain, state, step, profile, tenant, .. } in &entries {
        let tone = if state == "open" { Tone::Good } else { Tone::Warn };
        let erasing = step.as_ref().map(|step| format!("erasing {step}")).unwrap_or_default();
        let settings =
            profile.as_ref().map_or("configuration file".to_owned(), |name| format!("profile {name}"));
        let tenant = tenant.as_ref().map(|name| format!("tenant {name}")).unwrap_or_default();
        let cells = vec![
            Cell::text(domain),
            Cell::badge(capital(state), tone).with_note(erasing),
            Cell::text(settings).with_note(tenant),
        ];
        let values = [("domain", domain.as_str())];
        // A host of the configuration changes only there.
        let change =
            |label, about| visit.action(label, about, &values).filter(|_| profile.is_some() && is_global);
        let actions = [
            Some(Link::new("Accounts", address(ACCOUNTS, &values))),
            Some(Link::new("Groups", address(GROUPS, &values))),
            Some(Link::new("Rooms", address(ROOMS, &values))),
            if state == "closed" {
                change("Open", &domains::Open::ABOUT)
            } else {
                change("Close", &domains::Close::ABOUT)
            },
            change("Delete", &domains::Remove::ABOUT),
        ];
        table.add(cells, actions);
    }
    table.pages = visit.pages(entries.last().filter(|_| has_more).map(|last| last.domain.as_str()));
    let mut page = Page::new(DOMAINS, "Domains");
    let actions = [
        visit.action("Check DNS", &dns::Check::ABOUT, &[]),
        visit.action("Add domains", &domains::Add::ABOUT, &[]).map(Link::main),
    ];
    page.set_actions(actions.into_iter().filter(|_| is_global));
    page.add(table);
    Ok(page)
}

pub(super) async fn certificates(visit: &Visit) -> Answer<Page> {
    let after = parse_optional("after", visit.parameter("after"))?;
    let List { entries, has_more, .. } = visit.call(&certificates::List { after }).await?;
    let mut table = Table::new("", &["Domain", "Source", "Expires"], "There are no more domains.");
    let change = |label, about, domain: &str| {
        visit.action(label, about, &[("domain", domain)]).filter(|_| visit.caller.domain.is_none())
    };
    for CertificateEntry { domain, source, names, expires, order, error, .. } in &entries {
        let (text, tone) = match source.as_str() {
            "none" if order.is_some() => ("Ordered", Tone::Warn),
            "none" => ("Missing", Tone::Bad),
            "acme" => ("Renews itself", Tone::Good),
            "added" => ("Stored", Tone::Plain),
            "files" => ("File", Tone::Plain),
            _ => ("Wildcard", Tone::Plain),
        };
        let cells = vec![
            Cell::text(domain).with_note(
                names.iter().filter(|name| *name != domain).cloned().collect::<Vec<_>>().join(", "),
            ),
            Cell::badge(text, if error.is_some() { Tone::Bad } else { tone })
                .with_note(error.as_deref().map(sentence).unwrap_or_default()),
            expires.as_deref().map_or(Cell::text(""), Cell::time),
        ];
        let actions = [
            if order.is_some() {
                change("Order now", &certificates::Renew::ABOUT, domain)
            } else {
                change("Upload", &certificates::Add::ABOUT, domain)
            },
            change("Delete", &certificates::Remove::ABOUT, domain)
                .filter(|_| matches!(source.as_str(), "acme" | "added")),
        ];
        table.add(cells, actions);
    }
    table.pages = visit.pages(entries.last().filter(|_| has_more).map(|last| last.domain.as_str()));
    let mut page = Page::new(CERTIFICATES, "Certificates");
    page.intro = "Clients and other servers connect to a domain only if it has one.".to_owned();
    page.add(table);
    Ok(page)
}
