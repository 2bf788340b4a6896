//! The connections with other servers, and the state of one.

use stentor_admin::operations::domains::s2s::{self, PeerEntry};
use stentor_admin::operations::domains::s2s_blocks::{self, FederationBlocks};
use stentor_admin::operations::server::overview;
use stentor_admin::{Operation, OperationResult};

use super::SERVERS;
use crate::humanize::{capital, duration, number, sentence};
use crate::request::{ConsoleRequest, parse_required};
use crate::view::{ConsolePage, NoticeBox, PageLink, StatusTone, TableCard, TableCell, address};

fn link(domain: &str) -> TableCell {
    TableCell::link(domain, address(SERVERS, &[("show", domain)]))
}

pub(super) async fn list(request: &ConsoleRequest) -> OperationResult<ConsolePage> {
    let mut page = ConsolePage::new(SERVERS, "Other servers");
    let open = match request.call(&s2s::ListRemoteDomains {}).await {
        Err(error) if error.is_permanent => {
            page.add(NoticeBox::new(StatusTone::Plain, sentence(&error.message)));
            return Ok(page);
        }
        open => open?,
    };
    let overview = request.call(&overview::ShowOverview {}).await?;
    page.set_actions([
        request.action("Check a server", &s2s::CheckRemoteDomain::METADATA, &[]).map(PageLink::main),
        request.action("Block a server", &s2s_blocks::BlockRemoteDomain::METADATA, &[]),
    ]);
    let mut unreachable = TableCard::new(
        "Unreachable",
        &["Server", "Reason"],
        "No connection attempt has failed in the last hour.",
    );
    for server in &overview.unreachable {
        let retry =
            request.action("Try now", &s2s::ConnectToRemoteDomain::METADATA, &[("domain", &server.domain)]);
        unreachable.add(vec![link(&server.domain), TableCell::text(sentence(&server.reason))], [retry]);
    }
    page.add(unreachable);
    let title =
        overview.answered_by.map_or("Connections".to_owned(), |name| format!("Connections of {name}"));
    page.add(connections(&title, &open));
    let blocks = request.call(&s2s_blocks::ListBlockedDomains { address: None }).await?;
    add_blocks(&mut page, request, &blocks);
    Ok(page)
}

fn add_blocks(page: &mut ConsolePage, request: &ConsoleRequest, blocks: &FederationBlocks) {
    let mut servers = TableCard::new("Blocked servers", &["Server", "Blocked by"], "No server is blocked.");
    for domain in &blocks.servers {
        servers.add(
            vec![TableCell::text(domain), TableCell::text("an administrator")],
            [request.action("Unblock", &s2s_blocks::UnblockRemoteDomain::METADATA, &[("domain", domain)])],
        );
    }
    for domain in blocks.servers_in_settings.iter() {
        servers.add(vec![TableCell::text(domain), TableCell::text("the configuration")], []);
    }
    page.add(servers);
    let mut lists =
        TableCard::new("Block lists", &["List", "Source", "Entries"], "No block lists are configured.");
    for list in &blocks.lists {
        let entries = list.entries.map_or(TableCell::badge("Not fetched yet", StatusTone::Bad), |count| {
            TableCell::text(number(count))
        });
        lists.add(
            vec![TableCell::text(&list.name), TableCell::text(&list.service).with_note(&list.node), entries],
            [],
        );
    }
    page.add(lists);
}

pub(super) async fn detail_page(request: &ConsoleRequest, domain: &str) -> OperationResult<ConsolePage> {
    request.caller.require_role(&s2s::ShowRemoteDomain::METADATA)?;
    let input = s2s::ShowRemoteDomain { domain: parse_required("domain", domain)? };
    let details = request.call(&input).await?;
    let action = |label, metadata| request.action(label, metadata, &[("domain", domain)]);
    let mut page = ConsolePage::new(SERVERS, domain);
    page.back = Some(PageLink::new("Other servers", SERVERS));
    page.set_actions([
        action("Check", &s2s::CheckRemoteDomain::METADATA),
        action("Connect now", &s2s::ConnectToRemoteDomain::METADATA),
        action("Close", &s2s::CloseRemoteDomain::METADATA),
        action("Block", &s2s_blocks::BlockRemoteDomain::METADATA),
    ]);
    let mut links = TableCard::new(
        "Sending",
        &["From", "State", "Queued stanzas", "Next attempt"],
        "Nothing was sent recently.",
    );
    for link in details.links {
        let tone = match link.state.as_str() {
            "open" => StatusTone::Good,
            "away" => StatusTone::Bad,
            _ => StatusTone::Plain,
        };
        let state = TableCell::badge(capital(&link.state), tone).with_note(link.why.unwrap_or_default());
        let retry = link.retry_seconds.map(|seconds| format!("in {}", duration(seconds))).unwrap_or_default();
        links.add(
            vec![
                TableCell::text(link.from),
                state,
                TableCell::text(number(link.waiting)),
                TableCell::text(retry),
            ],
            [],
        );
    }
    page.add(links);
    page.add(connections("Connections", &details.connections));
    Ok(page)
}

fn connections(title: &str, open: &[PeerEntry]) -> TableCard {
    let columns = ["Server", "Opened by", "Authenticated by", "Stanzas", "Open for"];
    let mut table = TableCard::new(title, &columns, "No connection is open.");
    for connection in open {
        let mut names = connection.domains.iter().cloned();
        let server = names.next().map_or(TableCell::text("Not known yet"), |domain| link(&domain));
        let note: Vec<_> = names.chain(connection.address.map(|address| address.to_string())).collect();
        let proved_by = connection
            .by_certificate
            .map_or("not yet", |by_certificate| if by_certificate { "certificate" } else { "DNS" });
        let cells = vec![
            server.with_note(note.join(", ")),
            TableCell::text(if connection.is_outgoing { "this server" } else { "the remote server" }),
            TableCell::text(proved_by),
            TableCell::text(number(connection.stanzas)),
            TableCell::text(duration(connection.age_seconds)),
        ];
        table.add(cells, []);
    }
    table
}
