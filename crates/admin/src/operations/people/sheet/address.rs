//! Finds the address that a row of a list of people means.

use stentor_xmpp::{BareJid, prepare_localpart};

use crate::inputs::{accented_username_for, username_for};
use crate::operations::people::invitations::invalid_username;
use crate::operations::people::table_plan::CurrentPeople;
use crate::operations::shared::account_sheet::SheetRow;

/// The address of a row's person. A name means only the username that is derived from it: people choose their own
/// names, so a search by name would let them take another person's row.
pub(super) fn address(current: &CurrentPeople, row: &SheetRow) -> Result<BareJid, String> {
    let host = &current.host;
    let (typed, domain) =
        row.name.split_once('@').map_or((&*row.name, None), |(name, own)| (name, Some(own)));
    for domain in domain.into_iter().chain(row.domain.as_deref()) {
        if BareJid::new(None, domain).ok().as_ref() != Some(host) {
            return Err(format!(
                "the row is for {domain:.60}, but this is the list of {host}; correct the row, or choose that domain"
            ));
        }
    }
    let username = if row.name.is_empty() {
        let accented = accented_username_for(&row.full_name).filter(|name| current.has_username(name));
        accented
            .or_else(|| username_for(&row.full_name))
            .ok_or("the row needs a username, or a name with letters")?
    } else {
        typed.to_owned()
    };
    let jid = BareJid::new(Some(&username), host.as_str()).map_err(|_| invalid_username(&username))?;
    // An address may follow RFC 6122, but the name of a new account must follow RFC 7622.
    let is_known = current.people.contains_key(jid.local().unwrap_or_default());
    let is_valid = prepare_localpart(&username).is_ok() && username.contains(char::is_alphanumeric);
    if !is_known && !is_valid {
        return Err(invalid_username(&username));
    }
    Ok(jid)
}
