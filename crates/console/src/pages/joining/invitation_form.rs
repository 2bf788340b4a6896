//! The form that invites one person.

use actix_web::http::StatusCode;
use askama::Template;
use stentor_admin::inputs::{AccountJid, GroupJid};
use stentor_admin::names::sort_key;
use stentor_admin::operations::people::group_list::{self, GroupEntry};
use stentor_admin::operations::people::groups;
use stentor_admin::operations::people::invitations::{self, InvitationDetails, InvitePerson};
use stentor_admin::{AdminRole, CallerIdentity, ControlError, Operation, OperationResult, qr};

use super::{DomainChoice, FormResponse, parse_days};
use crate::humanize::count;
use crate::layout::error_status;
use crate::pages::INVITATIONS;
use crate::request::{ConsoleRequest, FormValues, parse_optional};
use crate::view::{ConsolePage, NoticeBox, PageLink, SecretCard};

#[derive(Template)]
#[template(path = "invitation_form.html")]
struct InvitationForm {
    notice: Option<NoticeBox>,
    csrf_token: String,
    domains: DomainChoice,
    values: FormValues,
    /// The groups to choose from, each with true if it is ticked.
    groups: Vec<(GroupEntry, bool)>,
    days: String,
    has_contact: bool,
}

fn empty_page() -> ConsolePage {
    ConsolePage {
        back: Some(PageLink::new("Invitations", INVITATIONS)),
        ..ConsolePage::new(INVITATIONS, "Invite somebody")
    }
}

/// The page with the form, which has these values.
pub(super) async fn page(
    request: &ConsoleRequest,
    values: &FormValues,
    notice: Option<NoticeBox>,
) -> OperationResult<ConsolePage> {
    let domains = DomainChoice::load(request, values).await;
    let ticked = values.all("groups");
    let mut groups = Vec::new();
    for group in joinable_groups(request, &domains.chosen).await? {
        let is_ticked = ticked.lines().any(|line| line == group.group);
        groups.push((group, is_ticked));
    }
    // A moderator can invite only in the name of their own account.
    let caller = &request.caller;
    let has_contact =
        caller.role == AdminRole::Administer || matches!(caller.identity, CallerIdentity::Account(_));
    let days = if values.contains("days") {
        values.get("days").to_owned()
    } else {
        invitations::DEFAULT_DAYS.to_string()
    };
    let mut page = empty_page();
    page.intro = "You get a link and a QR code, with which one person can create an account.".to_owned();
    let csrf_token = request.csrf_token.clone();
    page.add(InvitationForm {
        notice,
        csrf_token,
        domains,
        values: values.clone(),
        groups,
        days,
        has_contact,
    });
    Ok(page)
}

/// All groups of a domain to which the person may invite, in the order of their names.
async fn joinable_groups(request: &ConsoleRequest, host: &str) -> OperationResult<Vec<GroupEntry>> {
    let mut joinable = Vec::new();
    if !request.may_call(&groups::AddGroupMembers::METADATA) {
        return Ok(joinable);
    }
    let mut input = group_list::ListGroups {
        invited: false,
        host: parse_optional("host", host)?,
        prefix: None,
        limit: None,
        after: None,
    };
    loop {
        let page = request.call(&input).await?;
        input.after = page.entries.last().and_then(|last| last.group.parse().ok());
        joinable.extend(page.entries.into_iter().filter(GroupEntry::has_chosen_members));
        if !page.has_more || input.after.is_none() {
            joinable.sort_by_cached_key(|group| sort_key(&group.name));
            return Ok(joinable);
        }
    }
}

/// Creates the invitation, and shows its link. After an error, shows the form again.
pub(super) async fn submit(request: &ConsoleRequest, values: &FormValues) -> OperationResult<FormResponse> {
    let invitation = match invite(request, values).await {
        Ok(invitation) => invitation,
        Err(error) => {
            return Ok((error_status(&error), page(request, values, Some(NoticeBox::error(&error))).await?));
        }
    };
    let mut page = empty_page();
    page.add(link_card(invitation, "It is shown only once."));
    Ok((StatusCode::OK, page))
}

/// The card with the link of a new invitation. `remark` says whether it can be seen again.
pub(super) fn link_card(InvitationDetails { uri, url, days }: InvitationDetails, remark: &str) -> SecretCard {
    let link = url.unwrap_or(uri);
    SecretCard {
        title: "Send this link",
        hint: format!("{remark} It works once, within {}.", count(days.into(), "day")),
        code: qr::svg(&link),
        secret: link,
    }
}

async fn invite(request: &ConsoleRequest, values: &FormValues) -> OperationResult<InvitationDetails> {
    let host = DomainChoice::load(request, values).await.chosen;
    let text = |name: &str| Some(values.get(name).trim()).filter(|text| !text.is_empty()).map(str::to_owned);
    let groups: Result<Vec<GroupJid>, _> = values.all("groups").lines().map(str::parse).collect();
    let input = InvitePerson {
        contact: text("contact").map(|typed| parse_contact(&typed, &host)).transpose()?,
        host: parse_optional("host", &host)?,
        name: text("name"),
        groups: groups.map_err(|_| ControlError::bad_request("choose the groups from the list"))?,
        days: parse_days(values, invitations::DEFAULT_DAYS)?,
        note: text("note"),
        renew: false,
    };
    request.call(&input).await
}

/// Reads a username of `host`, or a whole address.
fn parse_contact(typed: &str, host: &str) -> OperationResult<AccountJid> {
    let address = if typed.contains('@') { typed.to_owned() } else { format!("{typed}@{host}") };
    address.parse().map_err(|_| {
        ControlError::bad_request(format!(
            "no account has the username “{typed:.60}”; choose the first contact from the suggestions, or type the \
             username"
        ))
    })
}
