//! The list of accounts, and one account with its sessions, devices, groups and rooms.

use stentor_admin::inputs::{AccountJid, DisableCause};
use stentor_admin::operations::access::administrators;
use stentor_admin::operations::messages::{archives, files};
use stentor_admin::operations::moderation::trace;
use stentor_admin::operations::people::contacts::{self, AddressEntry};
use stentor_admin::operations::people::user_list::{self, DisabledEntry, UserDetails};
use stentor_admin::operations::people::user_trash::{self, DeletedAccount};
use stentor_admin::operations::people::{
    ban, ban_list, devices, enabling, group_moves, invitations, memberships, password_reset, profiles,
    restrictions, sessions, sheet, user_export, user_groups, user_onboarding, users,
};
use stentor_admin::operations::programs::nodes;
use stentor_admin::operations::server::push;
use stentor_admin::{Operation, OperationEffect, OperationMetadata, OperationResult};

use super::{ACCOUNTS, GROUPS, SPREADSHEET, account_list, deleted_accounts, mutes, rooms};
use crate::export::export_url;
use crate::humanize::{ago, duration, number, sentence, time};
use crate::inputs::first_group_entries;
use crate::limits::PAGE_ROWS;
use crate::people;
use crate::request::{ConsoleRequest, parse_required};
use crate::selection::{CHOSEN_FIELD, one_account};
use crate::view::{
    ButtonCard, ConsolePage, NoticeBox, PageLink, PropertyCard, StatusTone, TableCard, TableCell, address,
};

/// An address that leads to its account's page.
pub(crate) fn link(jid: &str) -> TableCell {
    TableCell::link(jid, address(ACCOUNTS, &[("show", jid)])).with_account(jid)
}

pub(super) async fn list(request: &ConsoleRequest) -> OperationResult<ConsolePage> {
    let host = request.parameter("domain");
    request.caller.require_role(&user_list::ListUsers::METADATA)?;
    let mut page = ConsolePage::new(
        ACCOUNTS,
        if host.is_empty() { "Accounts".to_owned() } else { format!("Accounts of {host}") },
    );
    page.set_actions([
        Some(PageLink::new("Export CSV", export_address(request, host).await)),
        request.action("Import a list", &sheet::ImportSheet::METADATA, &[("host", host)]),
        request.action("Create an account", &user_onboarding::OnboardUser::METADATA, &[("host", host)]),
        request
            .action("Invite somebody", &invitations::InvitePerson::METADATA, &[("host", host)])
            .map(PageLink::main),
    ]);
    let moves = request.action(
        "Move whole groups",
        &group_moves::MoveAllGroupMembers::METADATA,
        &[("_domain", host)],
    );
    let deleted = deleted_accounts::link(request, host).await?;
    page.actions.splice(0..0, moves.into_iter().chain(deleted));
    account_list::add(&mut page, request).await?;
    Ok(page)
}

/// The address of the list that "Import a list" reads. A person who may not see names gets the bare accounts.
async fn export_address(request: &ConsoleRequest, host: &str) -> String {
    if !request.may_call(&sheet::ExportSheet::METADATA) {
        export_url(&user_list::ListUsers::METADATA, &[("host", host)])
    } else if host.is_empty() && request.domains().await.len() > 1 {
        // Each list is for one domain, which that page lets the person choose.
        SPREADSHEET.to_owned()
    } else {
        export_url(&sheet::ExportSheet::METADATA, &[("host", host)])
    }
}

pub(super) fn state(disabled: Option<&DisabledEntry>, is_online: bool, has_session: bool) -> TableCell {
    match disabled {
        Some(disabled) => disabled_cell(disabled),
        None if is_online => TableCell::badge("Online", StatusTone::Good),
        None if has_session => waiting_to_resume(),
        None => TableCell::badge("Offline", StatusTone::Plain),
    }
}

/// The address from which a session is connected.
pub(super) fn peer_cell(session: &sessions::SessionEntry) -> TableCell {
    if session.is_online {
        TableCell::text(session.peer.as_deref().unwrap_or_default())
    } else {
        waiting_to_resume()
    }
}

fn waiting_to_resume() -> TableCell {
    TableCell::badge("Waiting to resume", StatusTone::Warn)
}

/// The badge of a disabled account, with the reason below it.
pub(crate) fn disabled_cell(disabled: &DisabledEntry) -> TableCell {
    let (text, tone) = match disabled.cause {
        Some(DisableCause::Banned) => ("Disabled: banned", StatusTone::Bad),
        Some(DisableCause::Suspended) => ("Disabled: suspended", StatusTone::Bad),
        Some(DisableCause::Left) => ("Disabled: has left", StatusTone::Warn),
        None => ("Disabled", StatusTone::Bad),
    };
    TableCell::badge(text, tone).with_note(disabled.reason.clone().unwrap_or_default())
}

pub(super) async fn detail_page(request: &ConsoleRequest, jid: &str) -> OperationResult<ConsolePage> {
    request.caller.require_role(&user_list::ShowUser::METADATA)?;
    let account: AccountJid = parse_required("jid", jid)?;
    let user = request.call(&user_list::ShowUser { jid: account.clone() }).await?;
    let jid = user.jid.as_str();
    let may_change = request.has_rights_over(&account).await?;
    let action = |label: &str, metadata: &OperationMetadata| {
        let is_allowed = may_change || metadata.effect == OperationEffect::Reads;
        if is_allowed { request.action(label, metadata, &[("jid", jid)]) } else { None }
    };
    let mut page = ConsolePage::new(ACCOUNTS, jid);
    if let Some(profile) = people::profiles(request, &[jid]).await?.get(jid) {
        page.avatar = Some(people::avatar(profile));
        if let Some(name) = profile.names.main() {
            page.title = name.to_owned();
            page.intro = people::address_and_own_name(profile);
        }
    }
    page.back = Some(PageLink::new("Accounts", ACCOUNTS));
    if let Some(deleted) = &user.deleted {
        add_deletion(&mut page, request, deleted, may_change);
    } else {
        add_access(&mut page, request, &user, may_change);
    }
    let mut facts = Vec::new();
    if let Some(role) = role_cell(request, jid).await {
        facts.push(("Role".to_owned(), role));
    }
    if user.keeps_restriction {
        facts.push(("Restricted".to_owned(), TableCell::text("Yes, by a former group")));
    }
    let created = user.created.as_deref().map_or(TableCell::text("unknown"), TableCell::time);
    facts.push(("Created".to_owned(), created));
    let count = number(user.contacts);
    let contacts = action("", &contacts::ListContacts::METADATA)
        .map_or(TableCell::text(&count), |list| TableCell::link(&count, list.href));
    facts.push(("Contacts".to_owned(), contacts));
    facts.push(("Offline messages".to_owned(), TableCell::text(number(user.offline_messages))));
    page.add(PropertyCard { title: String::new(), facts });
    let export =
        PageLink::new("Export all data", export_url(&user_export::ExportUser::METADATA, &[("jid", jid)]));
    let data = [
        action("Contacts", &contacts::ListContacts::METADATA),
        action("Blocked addresses", &contacts::ListBlockedAddresses::METADATA),
        action("Files and storage", &files::ListFiles::METADATA),
        action("Nodes", &nodes::ListNodes::METADATA),
        (may_change && request.may_call(&user_export::ExportUser::METADATA)).then_some(export),
    ];
    page.add(ButtonCard { title: "Data", actions: data.into_iter().flatten().collect() });
    page.add(sessions(request, &user, may_change));
    page.add(devices(request, &account, may_change).await?);
    if let Ok(list) = request.call(&memberships::ListUserGroups { jid: account.clone(), after: None }).await {
        let show_all = action("Show all", &memberships::ListUserGroups::METADATA);
        let mut table = membership_table("Groups", &list.entries, group_link, show_all);
        name_groups(request, account.domain(), &mut table).await?;
        if may_change && user.deleted.is_none() {
            let values = [("jid", jid), (CHOSEN_FIELD, "yes")];
            table.pages.extend(request.action(
                "Change the groups",
                &user_groups::SetUserGroups::METADATA,
                &values,
            ));
            if user.keeps_restriction {
                let unrestrict = &restrictions::UnrestrictUsers::METADATA;
                table.pages.extend(request.action("Lift the restriction", unrestrict, &one_account(jid)));
            }
        }
        page.add(table);
    }
    if let Ok(list) = request.call(&memberships::ListUserRooms { jid: account, after: None }).await {
        let show_all = action("Show all", &memberships::ListUserRooms::METADATA);
        page.add(membership_table("Rooms", &list.entries, rooms::link, show_all));
    }
    let more = [
        action("Change the name", &profiles::ChangeProfile::METADATA),
        if request.keeps_password_of(jid) {
            action("Set a password", &users::SetPassword::METADATA)
        } else {
            None
        },
        action("Give a role", &administrators::GrantRole::METADATA),
        action("Trace messages", &trace::TraceMessages::METADATA),
        action("Check push", &push::CheckPush::METADATA),
        action("Delete the archive", &archives::DeleteArchive::METADATA),
    ];
    page.add(ButtonCard { title: "More", actions: more.into_iter().flatten().collect() });
    Ok(page)
}

/// Adds the state of an account that is not deleted, and the buttons that change it.
fn add_access(page: &mut ConsolePage, request: &ConsoleRequest, user: &UserDetails, may_change: bool) {
    let jid = user.jid.as_str();
    let is_disabled = user.disabled.is_some();
    page.state = Some(state(user.disabled.as_ref(), user.is_online, !user.sessions.is_empty()).with_note(""));
    if let Some(disabled) = &user.disabled {
        let mut sentences =
            Vec::from_iter(disabled.reason.as_deref().map(|reason| format!("Reason: {}", sentence(reason))));
        sentences.extend(disabled.describe_others().map(|other| format!("Also {other}.")));
        page.add(NoticeBox {
            lead: format!("Disabled {}.", ago(disabled.age_seconds)),
            ..NoticeBox::new(StatusTone::Bad, sentences.join(" "))
        });
    }
    if let Some(mute) = &user.muted {
        let reason = mute.reason.as_deref().map(|reason| format!("Reason: {}", sentence(reason)));
        page.add(NoticeBox {
            lead: format!("Muted until {}.", time(&mute.until)),
            ..NoticeBox::new(StatusTone::Warn, reason.unwrap_or_default())
        });
    }
    if !may_change {
        return;
    }
    let action = |label: &str, metadata: &OperationMetadata| request.action(label, metadata, &[("jid", jid)]);
    let reset = if !is_disabled && request.keeps_password_of(jid) {
        action("Reset the password", &password_reset::ResetPassword::METADATA)
    } else {
        None
    };
    let mut causes = Vec::new();
    if let Some(disabled) = &user.disabled {
        causes.extend(disabled.cause);
        causes.extend(disabled.others.iter().map(|other| other.cause));
    }
    let switch = if causes.iter().any(|cause| *cause != DisableCause::Banned) {
        action("Enable", &enabling::EnableUser::METADATA)
    } else {
        action("Disable", &users::DisableUser::METADATA)
    };
    let is_banned = causes.contains(&DisableCause::Banned);
    let unban = if is_banned { action("Lift the ban", &ban_list::UnbanAddress::METADATA) } else { None };
    let mute = match &user.muted {
        Some(mute) => mutes::lift_action(request, mute),
        None => mutes::mute_action(request, "Mute", jid, ""),
    };
    let delete = if request.undo_delete_days() > 0 {
        request.action(
            "Delete",
            &user_trash::TrashUsers::METADATA,
            &[&one_account(jid)[..], &[("_next", ACCOUNTS)]].concat(),
        )
    } else {
        request.action(
            "Delete",
            &users::RemoveUser::METADATA,
            &[("jid", jid), (CHOSEN_FIELD, "yes"), ("_next", ACCOUNTS)],
        )
    };
    page.set_actions([
        reset.map(PageLink::main),
        mute,
        unban,
        switch,
        action("Ban", &ban::BanAddress::METADATA),
        delete,
    ]);
}

/// Adds the state of a deleted account, and the buttons that restore or erase it.
fn add_deletion(
    page: &mut ConsolePage,
    request: &ConsoleRequest,
    deleted: &DeletedAccount,
    may_change: bool,
) {
    page.state = Some(TableCell::badge("Deleted", StatusTone::Bad));
    let text = format!(
        "It can be restored until {}. Then it is erased with its own chats and contacts.",
        time(&deleted.expires)
    );
    page.add(NoticeBox {
        lead: "This account is deleted.".to_owned(),
        ..NoticeBox::new(StatusTone::Bad, text)
    });
    if may_change {
        let erase = [("jid", deleted.jid.as_str()), (CHOSEN_FIELD, "yes"), ("_next", ACCOUNTS)];
        page.set_actions([
            request
                .action("Restore", &user_trash::RestoreUsers::METADATA, &one_account(&deleted.jid))
                .map(PageLink::main),
            request.action("Erase now", &users::RemoveUser::METADATA, &erase),
        ]);
    }
}

fn group_link(group: &str) -> TableCell {
    TableCell::link(group, address(GROUPS, &[("show", group)]))
}

/// Replaces the addresses in a table of groups by the groups' names.
async fn name_groups(request: &ConsoleRequest, domain: &str, table: &mut TableCard) -> OperationResult<()> {
    let (groups, _) = first_group_entries(request, domain).await?;
    for cell in table.rows.iter_mut().flat_map(|row| &mut row.cells) {
        if let Some(group) = groups.iter().find(|entry| entry.group == cell.text) {
            cell.note = std::mem::replace(&mut cell.text, group.name.clone());
            if group.is_restricted {
                cell.note.push_str(", restricted");
            }
        }
    }
    Ok(())
}

/// The role of an account. `None` if it is not known, for example because the person may not list roles.
async fn role_cell(request: &ConsoleRequest, jid: &str) -> Option<TableCell> {
    if !request.may_call(&administrators::ListAdministrators::METADATA) {
        return None;
    }
    let list = request.call(&administrators::ListAdministrators { after: None }).await.ok()?;
    match list.entries.iter().find(|administrator| administrator.jid == jid) {
        Some(entry) => Some(TableCell::text(entry.role.describe_with_domain(entry.domain.as_deref()))),
        None if list.has_more => None,
        None => Some(TableCell::text("")),
    }
}

/// The table of an account's first groups or rooms. It has the link `show_all` if there are more.
fn membership_table(
    title: &str,
    entries: &[AddressEntry],
    link: fn(&str) -> TableCell,
    show_all: Option<PageLink>,
) -> TableCard {
    let mut table = TableCard::new(title, &[title], format!("The account has no {}.", title.to_lowercase()));
    for entry in entries.iter().take(PAGE_ROWS) {
        table.add(vec![link(&entry.jid)], []);
    }
    if entries.len() > PAGE_ROWS {
        table.pages.extend(show_all);
    }
    table
}

fn sessions(request: &ConsoleRequest, user: &UserDetails, may_change: bool) -> TableCard {
    let mut table =
        TableCard::new("Sessions", &["Resource", "From", "Online for"], "No client is connected.");
    for session in &user.sessions {
        let resource = session.jid.split_once('/').map_or("", |(_, resource)| resource);
        let end = request.action("End", &sessions::KickSessions::METADATA, &[("jid", &session.jid)]);
        table.add(
            vec![
                TableCell::text(resource),
                peer_cell(session),
                TableCell::text(duration(session.age_seconds)),
            ],
            [if may_change { end } else { None }],
        );
    }
    table
}

async fn devices(
    request: &ConsoleRequest,
    account: &AccountJid,
    may_change: bool,
) -> OperationResult<TableCard> {
    let jid = account.as_str();
    let devices = request.call(&devices::ListUserDevices { jid: account.clone() }).await?;
    let mut table = TableCard::new(
        "Devices",
        &["Device", "Login method", "First seen", "Last login"],
        "The account has no known devices.",
    );
    for device in devices {
        let cells = vec![
            TableCell::text(device.software.as_deref().unwrap_or("Unknown app"))
                .with_note(device.device.unwrap_or_default()),
            TableCell::text(if device.has_token { "token" } else { "password" }),
            TableCell::text(ago(device.age_seconds)),
            TableCell::text(ago(device.seen_seconds)),
        ];
        let revoke = device.id.and_then(|id| {
            request.action("Revoke", &devices::RemoveUserDevice::METADATA, &[("jid", jid), ("id", &id)])
        });
        table.add(cells, [if may_change { revoke } else { None }]);
    }
    Ok(table)
}
