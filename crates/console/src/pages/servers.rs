//! The connections with other servers, and the state of one.

use stentor_admin::operations::overview;
use stentor_admin::operations::s2s::{self, PeerEntry};
use stentor_admin::operations::s2s_blocks::{self, Blocks};
use stentor_admin::{Answer, Operation};

use super::SERVERS;
use crate::view::{Cell, Link, Notice, Page, Table, Tone, address};
use crate::visit::{Visit, parse_required};
use crate::words::{capital, duration, number, sentence};

fn link(domain: &str) -> Cell {
    Cell::link(domain, address(SERVERS, &[("show", domain)]))
}

pub(super) async fn list(visit: &Visit) -> Answer<Page> {
    let mut page = Page::new(SERVERS, "Other servers");
    let open = match visit.call(&s2s::List {}).await {
        Err(error) if error.is_lasting => {
            page.add(Notice::new(Tone::Plain, sentence(&error.message)));
            return Ok(page);
        }
        open => open?,
    };
    let overview = visit.call(&overview::Show {}).await?;
    page.set_actions([
        visit.action("Check a server", &s2s::Check::ABOUT, &[]).map(Link::main),
        visit.action("Block a server", &s2s_blocks::Block::ABOUT, &[]),
    ]);
    let mut unreachable =
        Table::new("Unreachable", &["Server", "Reason"], "No attempt has failed in the last hour.");
    for server in &overview.unreachable {
        let retry = visit.action("Try now", &s2s::Connect::ABOUT, &[("domain", &server.domain)]);
        unreachable.add(vec![link(&server.domain), Cell::text(sentence(&server.reason))], [retry]);
    }
    page.add(unreachable);
    let title =
        overview.answered_by.map_or("Connections".to_owned(), |name| format!("Connections of {name}"));
    page.add(connections(&title, &open));
    // Before format level 3 there are none.
    if let Ok(blocks) = visit.call(&s2s_blocks::Blocked { address: None }).await {
        add_blocks(&mut page, visit, &blocks);
    }
    Ok(page)
}

fn add_blocks(page: &mut Page, visit: &Visit, blocks: &Blocks) {
    let mut servers = Table::new("Blocked servers", &["Server", "Blocked by"], "No server is blocked.");
    for domain in &blocks.servers {
        servers.add(
            vec![Cell::text(domain), Cell::text("an administrator")],
            [visit.action("Unblock", &s2s_blocks::Unblock::ABOUT, &[("domain", domain)])],
        );
    }
    blocks
        .servers_in_settings
        .iter()
        .for_each(|it| servers.add(vec![Cell::text(it), Cell::text("the settings")], []));
    page.add(servers);
    let mut lists =
        Table::new("Block lists", &["List", "Source", "Entries"], "The settings have no block list.");
    for list in &blocks.lists {
        let entries =
            list.entries.map_or(Cell::badge("Not fetched yet", Tone::Bad), |it| Cell::text(number(it)));
        lists.add(vec![Cell::text(&list.name), Cell::text(&list.service).with_note(&list.node), entries], []);
    }
    page.add(lists);
}

pub(super) async fn one(visit: &Visit, domain: &str) -> Answer<Page> {
    visit.caller.expect_role(&s2s::Show::ABOUT)?;
    let input = s2s::Show { domain: parse_required("domain", domain)? };
    let details = visit.call(&input).await?;
    let action = |label, about| visit.action(label, about, &[("domain", domain)]);
    let mut page = Page::new(SERVERS, domain);
    page.back = Some(Link::new("Other servers", SERVERS));
    page.set_actions([
        action("Check", &s2s::Check::ABOUT),
        action("Connect now", &s2s::Connect::ABOUT),
        action("Close", &s2s::Close::ABOUT),
        action("Block", &s2s_blocks::Block::ABOUT),
    ]);
    let mut links = Table::new(
        "Sending",
        &["From", "State", "Stanzas that wait", "Next attempt"],
        "Nothing was sent lately.",
    );
    for link in details.links {
        let tone = match link.state.as_str() {
            "open" => Tone::Good,
            "away" => Tone::Bad,
            _ => Tone::Plain,
        };
        let state = Cell::badge(capital(&link.state), tone).with_note(link.why.unwrap_or_default());
        let retry = link.retry_seconds.map(|seconds| format!("in {}", duration(seconds))).unwrap_or_default();
        links
            .add(vec![Cell::text(link.from), state, Cell::text(number(link.waiting)), Cell::text(retry)], []);
    }
    page.add(links);
    page.add(connections("Connections", &details.connections));
    Ok(page)
}

fn connections(title: &str, open: &[PeerEntry]) -> Table {
    let columns = ["Server", "Opened by", "Proved by", "Stanzas", "Open for"];
    let mut table = Table::new(title, &columns, "No connection is open.");
    for connection in open {
        let mut names = connection.domains.iter().cloned();
        let server = names.next().map_or(Cell::text("Not known yet"), |domain| link(&domain));
        let note: Vec<_> = names.chain(connection.address.map(|address| address.to_string())).collect();
        let proof = connection.by_certificate.map_or("not yet", |is| if is { "certificate" } else { "DNS" });
        let cells = vec![
            server.with_note(note.join(", ")),
            Cell::text(if connection.is_outgoing { "this server" } else { "the other" }),
            Cell::text(proof),
            Cell::text(number(connection.stanzas)),
            Cell::text(duration(connection.age_seconds)),
        ];
        table.add(cells, []);
    }
    table
}
