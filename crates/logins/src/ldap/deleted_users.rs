//! Tells people who were deleted from those whom a listing only misses, because their entries were moved out of the base
//! or no longer match the filter.

use std::collections::BTreeSet;

use super::connection::{LdapCallError, LdapConnection, LdapSearch};
use super::dn::normalised;
use super::limits::FILTER_NAMES_MAX;
use super::schema::LdapSchema;
use super::users::LdapUsers;

const NAMING_CONTEXTS: &str = "namingContexts";

/// The `localparts` that no visible entry has, in the whole naming context of the base and without the users' filter.
pub(super) async fn find(
    connection: &mut LdapConnection,
    schema: &LdapSchema,
    localparts: &[&str],
) -> Result<BTreeSet<String>, LdapCallError> {
    let base = naming_context(connection, &schema.base).await?;
    let mut everywhere = LdapSchema { base, disabled_filter: String::new(), ..schema.clone() };
    let mut deleted = BTreeSet::new();
    for batch in localparts.chunks(FILTER_NAMES_MAX) {
        let names: String = batch.iter().map(|localpart| schema.name_filter(Some(localpart))).collect();
        everywhere.user_filter = format!("(|{names})");
        let found = LdapUsers::find(connection, &everywhere, None).await?;
        for localpart in batch {
            if !found.by_name.contains_key(*localpart) {
                deleted.insert((*localpart).to_owned());
            }
        }
    }
    Ok(deleted)
}

/// The DN of the server's tree that contains `base`. RFC 4512 5.1.2: the root DSE lists the trees.
async fn naming_context(connection: &mut LdapConnection, base: &str) -> Result<String, LdapCallError> {
    let search = LdapSearch { base: "", filter: "(objectClass=*)", attributes: &[NAMING_CONTEXTS] };
    let root = connection.read(search).await?;
    let contexts = root.iter().flat_map(|root| root.texts(NAMING_CONTEXTS));
    let context = contexts.filter(|context| contains(context, base)).max_by_key(|context| context.len());
    context
        .map(str::to_owned)
        .ok_or_else(|| LdapCallError::Request(format!("the server shows no naming context for {base}")))
}

/// True if `dn` is `ancestor`, or lies below it.
fn contains(ancestor: &str, dn: &str) -> bool {
    let (Some(ancestor), Some(dn)) = (normalised(ancestor), normalised(dn)) else { return false };
    dn == ancestor || dn.ends_with(&format!(",{ancestor}"))
}
