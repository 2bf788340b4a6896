//! Localparts, resourceparts and passwords: the profiles of RFC 8265 that RFC 7622 requires.

use super::{JidError, ascii, precis, stringprep};
use crate::limits::{PART_BYTES_MAX, PART_INPUT_BYTES_MAX, PASSWORD_BYTES_MAX};
use std::borrow::Cow;

/// A password that RFC 8265 4.2 does not allow: empty, too long, or with a control or unassigned character.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the password is empty, too long or has a character that is not allowed")]
pub struct PasswordError;

/// Prepares a text. `None` if the text is not allowed.
type PreparationProfile = fn(&str) -> Option<String>;

/// RFC 7622 3.3.1: characters that PRECIS allows, but a localpart must not have.
const EXCLUDED: [char; 8] = ['"', '&', '\'', '/', ':', '<', '>', '@'];

/// Prepares the name of an account of this server (RFC 7622 3.3, UsernameCaseMapped of RFC 8265 3.3).
///
/// # Errors
/// [`JidError::Local`].
pub fn prepare_localpart(local: &str) -> Result<Cow<'_, str>, JidError> {
    localpart(local, precis::username_case_mapped)
}

/// Prepares the localpart of any address: by RFC 7622, or else by RFC 6122.
pub(super) fn prepare_any_localpart(local: &str) -> Result<Cow<'_, str>, JidError> {
    localpart(local, |text| prepare_with_fallback(text, precis::username_case_mapped, stringprep::nodeprep))
}

/// The spelling that RFC 6122 servers give a prepared localpart, if it differs: `strasse` for `straße`. Their users
/// cannot reach an account with such a name.
pub fn legacy_localpart(local: &str) -> Option<String> {
    stringprep::nodeprep(local).filter(|other| other != local)
}

/// Applies the PRECIS profile, or the older one if PRECIS refuses the text. Preparing the result again changes nothing.
fn prepare_with_fallback(
    text: &str,
    precis: PreparationProfile,
    older: PreparationProfile,
) -> Option<String> {
    precis(text).or_else(|| precis::until_stable(text, |text| precis(text).or_else(|| older(text))))
}

fn localpart(local: &str, profile: PreparationProfile) -> Result<Cow<'_, str>, JidError> {
    if local.is_empty() || local.len() > PART_INPUT_BYTES_MAX {
        return Err(JidError::Local);
    }
    let prepared = if ascii::is_localpart(local) {
        if local.bytes().any(|b| b.is_ascii_uppercase()) {
            Cow::Owned(local.to_ascii_lowercase())
        } else {
            Cow::Borrowed(local)
        }
    } else {
        Cow::Owned(profile(local).ok_or(JidError::Local)?)
    };
    // Checked after the mapping, because U+FF20 becomes `@`.
    if prepared.len() > PART_BYTES_MAX || prepared.contains(EXCLUDED) {
        return Err(JidError::Local);
    }
    Ok(prepared)
}

/// Prepares a resourcepart (RFC 7622 3.4, OpaqueString of RFC 8265 4.2), or else by RFC 6122.
///
/// # Errors
/// [`JidError::Resource`].
pub fn prepare_resourcepart(resource: &str) -> Result<Cow<'_, str>, JidError> {
    if resource.len() > PART_INPUT_BYTES_MAX {
        return Err(JidError::Resource);
    }
    let profile = |text: &str| prepare_with_fallback(text, precis::opaque_string, stringprep::resourceprep);
    let prepared = opaque_string(resource, profile).ok_or(JidError::Resource)?;
    if prepared.len() > PART_BYTES_MAX { Err(JidError::Resource) } else { Ok(prepared) }
}

/// The form in which the nicknames of a room are compared (RFC 8266 2.4). Nicknames with the same form differ only in
/// upper and lower case, in the width of letters, in spaces, or in invisible characters. So people would confuse them.
/// The form of a nickname without visible characters is empty.
pub fn nickname_comparison_key(nick: &str) -> Cow<'_, str> {
    let is_plain = |byte: u8| byte.is_ascii_graphic() && !byte.is_ascii_uppercase();
    if nick.bytes().all(is_plain) {
        return Cow::Borrowed(nick);
    }
    match precis::nickname_comparison_key(nick) {
        Some(compared) if compared != nick => Cow::Owned(compared),
        _ => Cow::Borrowed(nick),
    }
}

/// Prepares a password (OpaqueString, RFC 8265 4.2) for hashing or comparison.
///
/// # Errors
/// [`PasswordError`].
pub fn prepare_password(password: &str) -> Result<Cow<'_, str>, PasswordError> {
    if password.len() > PASSWORD_BYTES_MAX {
        return Err(PasswordError);
    }
    let prepared = opaque_string(password, precis::opaque_string).ok_or(PasswordError)?;
    if prepared.len() > PASSWORD_BYTES_MAX { Err(PasswordError) } else { Ok(prepared) }
}

fn opaque_string(text: &str, profile: PreparationProfile) -> Option<Cow<'_, str>> {
    if text.is_empty() {
        return None;
    }
    if ascii::is_resourcepart(text) {
        return Some(Cow::Borrowed(text));
    }
    profile(text).map(Cow::Owned)
}
