//! The page to print: a slip with a link and a QR code for each person whom a spreadsheet has invited.

use std::collections::{BTreeMap, BTreeSet};

use actix_web::web;
use askama::Template;
use stentor_admin::names::sort_key;
use stentor_admin::operations::people::invitation_links::{InvitationLink, ListInvitationLinks};
use stentor_admin::{ControlError, OperationResult, qr};

use super::DomainChoice;
use crate::humanize::count;
use crate::pages::INVITATIONS;
use crate::request::{ConsoleRequest, parse_optional};
use crate::view::{ConsolePage, NoticeBox, PageLink, StatusTone};

/// The heading of the slips of people without a group.
const NO_GROUP: &str = "Without a group";

/// The form that narrows the slips down to one group.
#[derive(Template)]
#[template(path = "slip_filter.html")]
struct SlipFilter {
    domains: DomainChoice,
    /// The name and the address of each group with an invited person.
    groups: BTreeSet<(String, String)>,
    /// The address of the chosen group. Empty for all.
    chosen: String,
}

/// The slips of one group. They begin on a new sheet of paper.
#[derive(Template)]
#[template(path = "slips.html")]
struct SlipSection {
    title: String,
    /// Each invitation with its QR code as `<svg>`, which is not escaped.
    slips: Vec<(InvitationLink, String)>,
}

/// The page. Without `may_run`, it has only the form that shows the slips.
pub(super) async fn page(request: &ConsoleRequest, may_run: bool) -> OperationResult<ConsolePage> {
    let domains = DomainChoice::load(request, &request.query).await;
    let links = if may_run { all_links(request, &domains.chosen).await? } else { Vec::new() };
    let groups = links.iter().flat_map(|link| &link.groups);
    let groups: BTreeSet<_> = groups.map(|group| (group.name.clone(), group.group.clone())).collect();
    // The group may be of the domain that was chosen before, or have no open invitation left.
    let chosen =
        groups.iter().map(|(_, address)| address).find(|address| *address == request.parameter("group"));
    let chosen = chosen.cloned().unwrap_or_default();
    let mut page = ConsolePage::new(INVITATIONS, "Invitations to hand out");
    page.back = Some(PageLink::new("Invitations", INVITATIONS));
    page.add(SlipFilter { domains, groups, chosen: chosen.clone() });
    // Thousands of QR codes take seconds, in which this thread has to serve other requests.
    let sections = web::block(move || sections(links, &chosen)).await.map_err(ControlError::unexpected)?;
    let total: usize = sections.iter().map(|section| section.slips.len()).sum();
    if total > 0 {
        page.intro = format!(
            "{} from a spreadsheet. Whoever has a link can create that account, so give each slip only to its person.",
            count(total as u64, "unused invitation")
        );
    } else if may_run {
        let text =
            "There are no unused invitations from a spreadsheet. Import one with rows that have no password.";
        page.add(NoticeBox::new(StatusTone::Plain, text));
    }
    for section in sections {
        page.add(section);
    }
    Ok(page)
}

async fn all_links(request: &ConsoleRequest, host: &str) -> OperationResult<Vec<InvitationLink>> {
    let mut input = ListInvitationLinks { host: parse_optional("host", host)?, after: None };
    let mut links = Vec::new();
    loop {
        let page = request.call(&input).await?;
        links.extend(page.entries);
        input.after = page.position.next;
        if input.after.is_none() {
            return Ok(links);
        }
    }
}

/// The slips of the chosen group. If none is chosen, each person has one slip, under the first group of their row.
fn sections(links: Vec<InvitationLink>, chosen: &str) -> Vec<SlipSection> {
    let mut by_group: BTreeMap<(String, String, String), Vec<InvitationLink>> = BTreeMap::new();
    for link in links {
        let key = match link.groups.iter().find(|group| chosen.is_empty() || group.group == chosen) {
            Some(group) => (sort_key(&group.name), group.name.clone(), group.group.clone()),
            None if chosen.is_empty() => (sort_key(NO_GROUP), NO_GROUP.to_owned(), String::new()),
            None => continue,
        };
        by_group.entry(key).or_default().push(link);
    }
    let mut sections = Vec::new();
    for ((_, title, _), mut links) in by_group {
        links.sort_by_cached_key(|link| sort_key(link.name.as_deref().unwrap_or(&link.jid)));
        let codes: Vec<String> = links.iter().map(|link| qr::svg(&link.link)).collect();
        sections.push(SlipSection { title, slips: links.into_iter().zip(codes).collect() });
    }
    sections
}
