//! The command (XEP-0050) with which a person invites somebody as a contact (XEP-0401 Ad-hoc Account Invitation
//! Generation, version 0.6.0, section 4.1). If the host allows it, the guest can also create an account there.
//!
//! `create-account` is not implemented. It is for operators, who have `stentor invite`.

use crate::user::User;
use crate::user::iq::{HandlerResponse, HandlerResult, IqRequest};
use crate::user::services::{AdHocCommand, completed};
use core::hash::Hasher;
use siphasher::sip128::{Hasher128, SipHasher24};
use stentor_engine::{Effects, EntityEvent, EntityKey};
use stentor_entity_core::account_model::invitations::invitation_uri;
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::invitations::UserInvite;
use stentor_entity_core::stanza::xep_0004_forms::{self as forms, FormField};
use stentor_entity_core::stanza::xep_0203_delay::timestamp;
use stentor_xml::Element;
use stentor_xmpp::Stanza;

pub(crate) const INVITE: AdHocCommand =
    AdHocCommand { node: "urn:xmpp:invite#invite", name: "Invite somebody", run: invite };

/// The milliseconds for which an invitation is valid.
const INVITATION_TTL: u64 = 7 * 24 * 3_600 * 1_000;
/// The type of the form with the invitation.
const INVITATION: &str = "urn:xmpp:invite#invitation";

fn invite(user: &mut User, request: &IqRequest<'_>, effects: &mut Effects) -> HandlerResult {
    let token = generate_token(user, request);
    let ends = request.now.unix + INVITATION_TTL;
    user.add_preauth_token(request.now, &token, ends, effects)?;
    let host = user.jid.to_domain();
    let contact = user.jid.clone();
    let uri =
        |with_account| invitation_uri(host.as_str(), &token, None, Some(contact.as_str()), with_account);
    if !user.host.as_ref().is_some_and(|host| host.users_invite) {
        let form = result_form(&uri(false), None, ends);
        return Ok(HandlerResponse::Payload(completed(user, request, &form)));
    }
    let page =
        user.hosts.web.as_ref().map(|web| format!("{}/invite/{host}/{token}", web.url_of(host.as_str())));
    let form = result_form(&uri(true), page.as_deref(), ends);
    let response = completed(user, request, &form);
    // The host's entity stores invitations that include an account. It also responds to the client, with this
    // response or with an error.
    let stanza = Stanza::iq(request.kind, request.stanza.id().unwrap_or_default()).with_from(request.from);
    let stanza = stanza.with_to(&host).with(&UserInvite { token, ends, answer: Some(response) }.to_element());
    effects.send(EntityKey::User(host), EntityEvent::Relay(stanza));
    Ok(HandlerResponse::Deferred)
}

/// Creates a token. Entities have no random numbers, so it is computed from the secret seed of the process and from
/// data that is unique to this request.
fn generate_token(user: &mut User, request: &IqRequest<'_>) -> String {
    let number = user.client_of(request).map(crate::user::Resource::next_iq_id).unwrap_or_default();
    let (seed, other) = user.hosts.seed.split_at(16);
    let mut hasher = SipHasher24::new_with_key(&seed.try_into().unwrap_or_default());
    hasher.write(other);
    hasher.write(&request.now.unix.to_be_bytes());
    hasher.write(format!("invitation\0{}\0{number}", user.jid).as_bytes());
    format!("{:032x}", hasher.finish128().as_u128())
}

fn result_form(uri: &str, page: Option<&str>, ends: u64) -> Element {
    let ends = timestamp(ends);
    let fields = [
        ("uri", "Invitation", Some(uri)),
        ("landing-url", "Web page", page),
        ("expire", "Ends", Some(&ends)),
    ];
    let given = fields.into_iter().filter_map(|(name, label, value)| Some((name, label, value?)));
    let fields =
        given.map(|(name, label, value)| FormField::new(name, "text-single", label).with_value(value));
    forms::write("result", INVITATION, fields)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invitation_uris() {
        let check = |name, contact, with_account, expected: &str| {
            assert_eq!(invitation_uri("example.org", "TOKEN", name, contact, with_account), expected);
        };
        check(None, None, true, "xmpp:example.org?register;preauth=TOKEN");
        check(Some("juliet"), None, true, "xmpp:juliet@example.org?register;preauth=TOKEN");
        let romeo = Some("romeo#1@example.org");
        check(None, romeo, true, "xmpp:romeo%231@example.org?roster;preauth=TOKEN;ibr=y");
        check(None, romeo, false, "xmpp:romeo%231@example.org?roster;preauth=TOKEN");
    }
}
