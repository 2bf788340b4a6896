//! The list of domains.

use stentor_admin::operations::domains::hosted::{self, DomainEntry};
use stentor_admin::operations::domains::s2s;
use stentor_admin::operations::server::{dns, overview};
use stentor_admin::{Operation, OperationResult, ResultPage};

use super::{ACCOUNTS, DOMAINS, GROUPS, OptionalPart, ROOMS, SERVERS};
use crate::humanize::{capital, sentence};
use crate::request::{ConsoleRequest, parse_optional, parse_required};
use crate::view::{ConsolePage, NoticeBox, PageLink, StatusTone, TableCard, TableCell, address};

pub(super) async fn list(request: &ConsoleRequest) -> OperationResult<ConsolePage> {
    let after = parse_optional("after", request.parameter("after"))?;
    let ResultPage { entries, has_more, .. } = request.call(&hosted::ListDomains { after }).await?;
    let is_global = request.caller.domain.is_none();
    let mut table = TableCard::new("", &["Domain", "State", "Settings"], "There are no more domains.");
    for DomainEntry { domain, state, step, profile, tenant, .. } in &entries {
        let tone = if state == "open" { StatusTone::Good } else { StatusTone::Warn };
        let erasing = step
            .as_ref()
            .map(|step| format!("erasing {step}, once their messages are delivered"))
            .unwrap_or_default();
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
    let removed: Vec<&str> =
        entries.iter().filter(|entry| entry.step.is_some()).map(|entry| entry.domain.as_str()).collect();
    add_removal_delays(&mut page, request, &removed).await?;
    page.add(table);
    Ok(page)
}

/// Names each unreachable server for which one of these domains has messages. Their removal waits for it.
pub(crate) async fn add_removal_delays(
    page: &mut ConsolePage,
    request: &ConsoleRequest,
    domains: &[&str],
) -> OperationResult<()> {
    if domains.is_empty()
        || !request.is_configured(OptionalPart::Federation)
        || !request.may_call(&s2s::ShowRemoteDomain::METADATA)
    {
        return Ok(());
    }
    for server in request.call(&overview::ShowOverview {}).await?.unreachable {
        if request.host_of_domain(&server.domain).is_some() {
            continue;
        }
        let input = s2s::ShowRemoteDomain { domain: parse_required("domain", &server.domain)? };
        let links = request.call(&input).await?.links;
        let senders: Vec<String> = links
            .iter()
            .filter(|link| link.waiting > 0)
            .filter_map(|link| request.host_of_domain(&link.from))
            .collect();
        for domain in domains.iter().filter(|domain| senders.iter().any(|sender| sender == **domain)) {
            let text = format!(
                "Messages for that server are not delivered yet. {} The removal ends when the server is back, or the \
                 messages expire.",
                sentence(&server.reason)
            );
            page.add(NoticeBox {
                lead: format!("The removal of {domain} waits for {}.", server.domain),
                link: Some(PageLink::new("See the server", address(SERVERS, &[("show", &server.domain)]))),
                ..NoticeBox::new(StatusTone::Warn, text)
            });
        }
    }
    Ok(())
}
