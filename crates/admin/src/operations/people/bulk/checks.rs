//! Finds the account of a row of `user bulk`, and checks that the caller may create it.

use stentor_xmpp::{BareJid, prepare_localpart};

use crate::operations::shared::account_sheet::SheetRow;
use crate::{AdminContext, Caller};

/// The column that holds the accounts only if the file has no better one. It often holds people's names instead.
pub(super) const AMBIGUOUS_COLUMN: &str = "name";

/// The account of a row. `host` is the domain if the row has none, and `column` is the column of the accounts.
pub(super) fn address(row: &SheetRow, host: &str, column: &str) -> Result<BareJid, String> {
    let (name, own) = row.name.split_once('@').map_or((&*row.name, None), |(name, own)| (name, Some(own)));
    if name.is_empty() {
        return Err("the name is missing".to_owned());
    }
    let domain = own.or(row.domain.as_deref()).unwrap_or(host);
    // An address may follow RFC 6122, but the name of an account must follow RFC 7622.
    let jid = prepare_localpart(name).and_then(|_| BareJid::new(Some(name), domain));
    let jid = jid.map_err(|error| {
        let cell = if column == AMBIGUOUS_COLUMN { format!("\"{name:.60}\" ") } else { String::new() };
        format!("the address is invalid: {error} ({cell}in the column \"{column}\")")
    })?;
    match row.domain.as_deref().map(|domain| BareJid::new(None, domain)) {
        Some(other) if other.as_ref().ok() != Some(&jid.to_domain()) => {
            Err("the row has two different domains; use the same domain in both columns".to_owned())
        }
        _ => Ok(jid),
    }
}

/// Checks that the caller may create this account.
pub(super) fn check_account(context: &AdminContext, caller: &Caller, jid: &BareJid) -> Result<(), String> {
    if let Some(own) = caller.domain.as_ref().filter(|own| *own != jid.domain()) {
        return Err(format!(
            "your rights are limited to the domain {own}; ask an administrator of the whole server"
        ));
    }
    context
        .require_served(jid.domain())
        .and_then(|()| context.require_open(jid.domain()))
        .map_err(|error| error.to_string())?;
    if stentor_xmpp::is_guest(jid) {
        return Err("this name is reserved for guests; choose another name".to_owned());
    }
    Ok(())
}
