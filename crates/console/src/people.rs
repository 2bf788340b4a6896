//! Shows accounts as people, with their names and pictures. A role that may not see profiles gets plain addresses.

use std::collections::{BTreeSet, HashMap};

use actix_web::HttpResponse;
use actix_web::http::header::{CACHE_CONTROL, X_CONTENT_TYPE_OPTIONS};
use data_encoding::BASE64;
use stentor_admin::inputs::AccountJid;
use stentor_admin::limits::CONTROL_PAGE_ENTRIES_MAX;
use stentor_admin::operations::people::profiles::{self, ProfileEntry, image_type};
use stentor_admin::{ControlError, Operation, OperationResult};

use crate::pages::accounts;
use crate::request::{ConsoleRequest, parse_required};
use crate::view::{Avatar, TableCard, TableCell, address};

pub(crate) const PICTURE_PATH: &str = "/console/picture";

/// Reads the profiles of those addresses that are accounts which the person may see.
pub(crate) async fn profiles(
    request: &ConsoleRequest,
    addresses: &[&str],
) -> OperationResult<HashMap<String, ProfileEntry>> {
    let mut profiles = HashMap::new();
    if !request.may_call(&profiles::ListProfiles::METADATA) {
        return Ok(profiles);
    }
    let distinct: BTreeSet<&str> = addresses.iter().copied().collect();
    let parsed = distinct.into_iter().filter_map(|text| text.parse::<AccountJid>().ok());
    let visible: Vec<AccountJid> =
        parsed.filter(|account| request.may_see_accounts_of(account.domain())).collect();
    for batch in visible.chunks(CONTROL_PAGE_ENTRIES_MAX) {
        for profile in request.call(&profiles::ListProfiles { accounts: batch.to_vec() }).await? {
            profiles.insert(profile.jid.clone(), profile);
        }
    }
    Ok(profiles)
}

/// The picture of a person, or the initials in place of one.
pub(crate) fn avatar(profile: &ProfileEntry) -> Avatar {
    // The hash changes with the picture, so browsers may cache it.
    let picture_url = |hash: &str| address(PICTURE_PATH, &[("jid", &profile.jid), ("v", hash)]);
    let local = profile.jid.split('@').next().unwrap_or_default();
    let name = profile.names.main().and_then(|name| name.split('(').next()).unwrap_or(local);
    let words = name.split(|character: char| !character.is_alphanumeric());
    let mut initials = words.filter_map(|word| word.chars().next());
    let first = initials.next();
    let initials = first.into_iter().chain(initials.next_back()).flat_map(char::to_uppercase).collect();
    Avatar { url: profile.picture_hash.as_deref().map(picture_url), initials }
}

/// The line below a person's name.
pub(crate) fn address_and_own_name(profile: &ProfileEntry) -> String {
    match profile.names.remark() {
        Some(remark) => format!("{} · {remark}", profile.jid),
        None => profile.jid.clone(),
    }
}

/// Adds the names and pictures to the cells of a table that hold an account.
pub(crate) async fn with_people(
    request: &ConsoleRequest,
    mut table: TableCard,
) -> OperationResult<TableCard> {
    let cells = table.rows.iter().flat_map(|row| &row.cells);
    let addresses: Vec<&str> = cells.filter_map(|cell| cell.account.as_deref()).collect();
    let profiles = profiles(request, &addresses).await?;
    for cell in table.rows.iter_mut().flat_map(|row| &mut row.cells) {
        let Some(profile) = cell.account.as_ref().and_then(|account| profiles.get(account)) else { continue };
        let note = std::mem::take(&mut cell.note);
        *cell = accounts::link(&profile.jid).with_note(note);
        cell.avatar = Some(avatar(profile));
        if let Some(name) = profile.names.main() {
            cell.text = name.to_owned();
            let details = address_and_own_name(profile);
            cell.note = if cell.note.is_empty() { details } else { format!("{details} · {}", cell.note) };
        }
    }
    Ok(table)
}

/// Adds the name and the picture to one cell, if it holds an account.
pub(crate) async fn cell(request: &ConsoleRequest, cell: TableCell) -> OperationResult<TableCell> {
    let mut table = TableCard::default();
    table.add(vec![cell], []);
    let mut cells = with_people(request, table).await?.rows.into_iter().flat_map(|row| row.cells);
    Ok(cells.next().unwrap_or_default())
}

/// Serves an account's picture. Users choose its bytes, so only image formats without scripts are served.
pub(crate) async fn picture(request: &ConsoleRequest) -> OperationResult<HttpResponse> {
    request.caller.require_role(&profiles::ShowProfile::METADATA)?;
    let profile = request
        .call(&profiles::ShowProfile { jid: parse_required("jid", request.parameter("jid"))? })
        .await?;
    let bytes =
        profile.picture.and_then(|picture| BASE64.decode(picture.as_bytes()).ok()).unwrap_or_default();
    let media_type =
        image_type(&bytes).ok_or_else(|| ControlError::not_found("the account has no picture"))?;
    Ok(HttpResponse::Ok()
        .insert_header((CACHE_CONTROL, "private, max-age=86400"))
        .insert_header((X_CONTENT_TYPE_OPTIONS, "nosniff"))
        .content_type(media_type)
        .body(bytes))
}
