//! Shows above a form that destroys something what that is, and what follows. The fields that name it are then hidden.

use stentor_admin::inputs::AccountJid;
use stentor_admin::operations::access::tokens::ListTokens;
use stentor_admin::operations::domains::certificates::{ListCertificates, ShowCertificate};
use stentor_admin::operations::messages::files::ListFiles;
use stentor_admin::operations::messages::rooms::ShowRoom;
use stentor_admin::operations::people::devices::ListUserDevices;
use stentor_admin::operations::people::group_list::ShowGroup;
use stentor_admin::{CallerIdentity, ControlError, OperationEntry, OperationResult};

use crate::humanize::{ago, bytes, count, number};
use crate::limits::SELECTED_NAMED_MAX;
use crate::pages::{accounts, domains, files};
use crate::request::{ConsoleRequest, FormValues, parse_required};
use crate::view::{ConsolePage, NoticeBox, PropertyCard, StatusTone, TableCell};

/// The thing that a form destroys.
struct DeletionSubject {
    /// The fields that name it.
    fields: &'static [&'static str],
    facts: Vec<(&'static str, TableCell)>,
    /// The sentences that say what follows.
    consequences: Vec<String>,
}

/// Adds the subject of a deletion to its page, and returns the fields that name it. There are none if the values name
/// nothing that the person may see: the form then shows its fields.
pub(crate) async fn add(
    page: &mut ConsolePage,
    request: &ConsoleRequest,
    entry: &OperationEntry,
    values: &FormValues,
) -> OperationResult<&'static [&'static str]> {
    let name = entry.metadata.name;
    let subject = match name {
        "certificate.remove" => certificate(request, values).await,
        "client.remove" => device(request, values).await,
        "domain.remove" => domain(request, values),
        "file.delete" => file(request, values).await,
        "group.delete" => group(request, values).await,
        "room.destroy" => {
            room(request, values, "Everybody is removed from the room, and its messages are deleted.").await
        }
        "room.clear-history" => {
            room(request, values, "Nobody can load the room's earlier messages any more.").await
        }
        "token.revoke" => token(request, values).await,
        _ => return Ok(&[]),
    };
    let DeletionSubject { fields, facts, consequences } = match subject {
        Err(error) if error.http_status() < 500 => return Ok(&[]),
        subject => subject?,
    };
    let facts = facts.into_iter().map(|(label, cell)| (label.to_owned(), cell)).collect();
    page.add(PropertyCard { title: String::new(), facts });
    page.add(NoticeBox::new(StatusTone::Warn, consequences.join(" ")));
    if name == "domain.remove" {
        domains::add_removal_delays(page, request, &[values.get("domain")]).await?;
    }
    Ok(fields)
}

fn unknown() -> ControlError {
    ControlError::not_found("the form names nothing that exists")
}

async fn certificate(request: &ConsoleRequest, values: &FormValues) -> OperationResult<DeletionSubject> {
    let entry =
        request.call(&ShowCertificate { domain: parse_required("domain", values.get("domain"))? }).await?;
    if entry.encrypted_by.is_none() {
        return Err(unknown());
    }
    let mut facts = vec![
        ("Certificate", TableCell::text(&entry.domain)),
        ("Names", TableCell::text(entry.names.join(", "))),
        ("Expires", entry.expires.as_deref().map_or(TableCell::text(""), TableCell::time)),
    ];
    let consequence = if let Some(parent) = entry.domain.strip_prefix("*.") {
        let mut users = wildcard_users(request, parent).await?;
        let total = users.len();
        if total > SELECTED_NAMED_MAX {
            users.truncate(SELECTED_NAMED_MAX);
            users.push(format!("and {} more", number((total - SELECTED_NAMED_MAX) as u64)));
        }
        facts.push(("Used by", TableCell::text(users.join(", "))));
        match total {
            0 => "No domain uses this certificate now.".to_owned(),
            _ => format!(
                "This takes the certificate from {}. Clients and other servers can then connect only to those with \
                 certificate files.",
                count(total as u64, "domain")
            ),
        }
    } else if entry.order.is_some() {
        format!("A new certificate is ordered. Until it arrives, {} may be unreachable.", entry.domain)
    } else {
        format!(
            "Clients and other servers can then connect to {} only if it has certificate files or a wildcard.",
            entry.domain
        )
    };
    Ok(DeletionSubject { fields: &["domain"], facts, consequences: vec![consequence] })
}

/// The domains that present the wildcard certificate for the subdomains of `parent`.
async fn wildcard_users(request: &ConsoleRequest, parent: &str) -> OperationResult<Vec<String>> {
    let mut users = Vec::new();
    let mut input = ListCertificates { after: None };
    loop {
        let page = request.call(&input).await?;
        input.after = page.entries.last().map(|last| last.domain.clone());
        for entry in page.entries {
            if entry.source == "wildcard"
                && entry.domain.split_once('.').is_some_and(|(_, rest)| rest == parent)
            {
                users.push(entry.domain);
            }
        }
        if !page.has_more {
            return Ok(users);
        }
    }
}

async fn device(request: &ConsoleRequest, values: &FormValues) -> OperationResult<DeletionSubject> {
    let jid: AccountJid = parse_required("jid", values.get("jid"))?;
    let devices = request.call(&ListUserDevices { jid: jid.clone() }).await?;
    let device = devices
        .into_iter()
        .find(|device| device.id.as_deref() == Some(values.get("id")))
        .ok_or_else(unknown)?;
    let app = TableCell::text(device.software.as_deref().unwrap_or("Unknown app"));
    Ok(DeletionSubject {
        fields: &["jid", "id"],
        facts: vec![
            ("Device", app.with_note(device.device.unwrap_or_default())),
            ("Account", accounts::link(jid.as_str())),
            ("Last login", TableCell::text(ago(device.seen_seconds))),
        ],
        consequences: vec!["The device is logged out, and needs the password to log in again.".to_owned()],
    })
}

fn domain(request: &ConsoleRequest, values: &FormValues) -> OperationResult<DeletionSubject> {
    let domain = values.get("domain");
    if !request.may_see_accounts_of(domain) {
        return Err(unknown());
    }
    let mut consequences =
        vec![format!("Everybody at {domain} is logged out, and loses their account with all its data.")];
    if matches!(&request.caller.identity, CallerIdentity::Account(own) if own.domain() == domain) {
        consequences.push("Your own account is among them, so you are logged out too.".to_owned());
    }
    Ok(DeletionSubject {
        fields: &["domain"],
        facts: vec![("Domain", TableCell::text(domain))],
        consequences,
    })
}

async fn file(request: &ConsoleRequest, values: &FormValues) -> OperationResult<DeletionSubject> {
    let jid: AccountJid = parse_required("account", values.get("account"))?;
    let first_page = request.call(&ListFiles { jid: jid.clone(), after: None }).await?;
    let all = files::with_following(request, &jid, first_page).await?;
    let file = all.iter().find(|file| file.name == values.get("file")).ok_or_else(unknown)?;
    Ok(DeletionSubject {
        fields: &["file", "account"],
        facts: vec![
            ("File", files::name_cell(file)),
            ("Size", TableCell::text(bytes(file.bytes))),
            ("Uploaded by", accounts::link(&file.account)),
            ("Uploaded", TableCell::time(&file.time)),
        ],
        consequences: vec![
            "Its link stops working in every chat. Apps keep the copies that they have downloaded."
                .to_owned(),
        ],
    })
}

async fn group(request: &ConsoleRequest, values: &FormValues) -> OperationResult<DeletionSubject> {
    let input = ShowGroup { group: parse_required("group", values.get("group"))?, invited: true };
    let group = request.call(&input).await?.entry;
    let invited = group.invited_remark().unwrap_or_default();
    let mut consequences = Vec::new();
    if group.has_contacts {
        consequences.push("Its members lose the contacts that they have only through this group.".to_owned());
    }
    consequences.extend(group.room.map(|room| format!("Its members leave the room {room}.")));
    consequences.push("No account is deleted.".to_owned());
    let facts = vec![
        ("Group", TableCell::text(group.name).with_note(group.group)),
        ("Members", TableCell::text(number(group.size as u64)).with_note(invited)),
    ];
    Ok(DeletionSubject { fields: &["group"], facts, consequences })
}

async fn room(
    request: &ConsoleRequest,
    values: &FormValues,
    consequence: &str,
) -> OperationResult<DeletionSubject> {
    let room = request.call(&ShowRoom { room: parse_required("room", values.get("room"))? }).await?;
    let name = match room.settings.get("roomname").filter(|name| !name.is_empty()) {
        Some(name) => TableCell::text(name).with_note(&room.jid),
        None => TableCell::text(&room.jid),
    };
    Ok(DeletionSubject {
        fields: &["room"],
        facts: vec![("Room", name)],
        consequences: vec![consequence.to_owned()],
    })
}

async fn token(request: &ConsoleRequest, values: &FormValues) -> OperationResult<DeletionSubject> {
    let id: String = parse_required("id", values.get("id"))?;
    let mut input = ListTokens { after: None };
    let token = loop {
        let page = request.call(&input).await?;
        input.after = page.entries.last().map(|last| last.id.clone());
        match page.entries.into_iter().find(|entry| entry.id == id) {
            Some(token) => break token,
            None if page.has_more => {}
            None => return Err(unknown()),
        }
    };
    let mut consequences =
        vec!["Each program and each login to the console that uses this token loses its access.".to_owned()];
    if matches!(&request.caller.identity, CallerIdentity::Token { id: own, .. } if *own == id) {
        consequences.insert(0, "You are logged in with this token, so deleting it logs you out.".to_owned());
    }
    let facts = vec![
        ("Token", TableCell::text(&token.name).with_note(id)),
        ("Role", TableCell::text(token.role.describe_with_domain(token.domain.as_deref()))),
        ("Created", TableCell::time(&token.created)),
    ];
    Ok(DeletionSubject { fields: &["id"], facts, consequences })
}
