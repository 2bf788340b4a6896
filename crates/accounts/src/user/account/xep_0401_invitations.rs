//! Invitations to a host (XEP-0401 Ad-hoc Account Invitation Generation, version 0.6.0). Each has a token, with which
//! a guest can create an account though registration is closed (XEP-0445). The host's own entity stores them.
//! Operators create invitations. Users create them with a command ([`super::xep_0401_invite_command`]), if their guests
//! may have an account. Before a session creates the account, it claims the invitation. The invitation is used up only
//! when the account exists, or when its token makes somebody a contact of the inviter.

use crate::user::User;
use crate::user::feature::{IqTarget, ProtocolFeature};
use crate::user::iq::{HandlerResponse, HandlerResult, IqRequest, RequestOrigin, exclusive, respond_with};
use crate::user::received::{FilterStep, ReceivedStanza};
use stentor_engine::{Effects, EntityEvent, EntityKey, Now, QueryResult};
use stentor_entity_core::account_model::invitations::{
    self as records, BATCH_SIZE, InvitationIndex, StoredInvitation,
};
use stentor_entity_core::account_model::{is_name_reserved, removed_name_query};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::invitations::{
    ClaimInvitation, CreateInvitation, GetInvitation, InvitationDetails, InvitationEndNotice,
    InvitationRequest, RedeemInvitation, ReleaseInvitation, RevokeInvitations, UserInvite,
};
use stentor_entity_core::stanza::limit::LimitKind;
use stentor_xmpp::{BareJid, Jid, StanzaCondition, StanzaError};

pub(crate) const FEATURE: ProtocolFeature = ProtocolFeature {
    requests: &[
        (IqTarget::Operator, CreateInvitation::NAMESPACE, handle_request),
        (IqTarget::Server, CreateInvitation::NAMESPACE, handle_user_request),
    ],
    on_removed: User::report_removal,
    ..ProtocolFeature::named("XEP-0401", "Ad-hoc Account Invitation Generation", "0.6.0")
};

/// The maximum number of unused invitations that one account may have created.
const INVITATIONS_OF_ACCOUNT_MAX: usize = 20;
/// Expired invitations that are removed with each new one.
const EXPIRY_BATCH_SIZE: usize = 8;
/// Milliseconds for which a session can claim an invitation. If it creates no account in that time, the invitation is
/// free again.
const CLAIM_TTL: u64 = 60_000;

impl User {
    /// Notifies the host that a token of this account has made a contact, so that it no longer creates an account.
    pub(crate) fn report_used_invitation(&mut self, now: Now, token: &str, effects: &mut Effects) {
        let host = self.jid.to_domain();
        let notice = InvitationEndNotice { token: token.into() }.to_message(&self.jid, &host);
        self.delivery.post(now, EntityKey::User(host), notice, effects);
    }

    /// Notifies an account that this host has refused its invitation. The notice may be lost, since nobody has learned
    /// the token, and it expires.
    fn report_refused_invitation(&self, account: BareJid, token: &str, effects: &mut Effects) {
        let notice = InvitationEndNotice { token: token.into() }.to_message(&self.jid, &account);
        effects.send(EntityKey::User(account), EntityEvent::Relay(notice));
    }

    /// Handles an [`InvitationEndNotice`]: a host removes its invitation, and an account forgets its token.
    pub(crate) fn handle_invitation_end(
        &mut self,
        received: ReceivedStanza<'_>,
        effects: &mut Effects,
    ) -> FilterStep {
        let ReceivedStanza { now, stanza, .. } = received;
        if !stanza.from().is_some_and(Jid::is_bare) {
            return FilterStep::Continue;
        }
        let Some(InvitationEndNotice { token }) = InvitationEndNotice::from_stanza(stanza) else {
            return FilterStep::Continue;
        };
        if self.jid.local().is_some() {
            self.revoke_preauth_tokens(now, &[records::invitation_id(&token)], effects);
        } else {
            let request = RedeemInvitation { token }.to_command(&self.jid);
            self.dispatch_iq(now, RequestOrigin::Server, IqTarget::Operator, &request, effects);
        }
        FilterStep::CONSUMED
    }
}

/// Handles all requests about invitations. They run one at a time, since they read the records first.
fn handle_request(_: &mut User, request: &IqRequest<'_>, _: &mut Effects) -> HandlerResult {
    let payload = request.decode()?;
    exclusive(|_, request, _| query_store(request, payload))
}

/// Handles an invitation by an account of the host. The request comes from the account's own entity, because that
/// handles its clients' requests to the server. Such a request from another server is refused.
fn handle_user_request(user: &mut User, request: &IqRequest<'_>, effects: &mut Effects) -> HandlerResult {
    let is_host = user.jid.local().is_none() && request.origin.client().is_none();
    let is_its_account = request.from.domain() == user.jid.domain() && request.from.local().is_some();
    let is_allowed = user.host.as_ref().is_some_and(|host| host.users_invite);
    if !(is_host && is_its_account && is_allowed && UserInvite::is_in(request.stanza)) {
        return Err(StanzaCondition::ServiceUnavailable.into());
    }
    handle_request(user, request, effects)
}

/// Reads the records that a request needs. Invitations of earlier versions are migrated first.
fn query_store(request: &IqRequest<'_>, payload: InvitationRequest) -> HandlerResult {
    let reserving = |name: Option<&str>| {
        InvitationIndex::Name(name.unwrap_or_default()).query(InvitationIndex::FOR_ONE_NAME_MAX)
    };
    let for_new = |name, contact: Option<&str>| {
        let created = InvitationIndex::Contact(contact.unwrap_or_default()).query(INVITATIONS_OF_ACCOUNT_MAX);
        vec![reserving(name), created, InvitationIndex::Expiry.query(EXPIRY_BATCH_SIZE)]
    };
    let mut queries = match &payload {
        InvitationRequest::CreateInvitation(CreateInvitation { name, contact, .. }) => {
            for_new(name.as_deref(), contact.as_deref())
        }
        InvitationRequest::UserInvite(_) => for_new(None, Some(request.from.bare())),
        InvitationRequest::ClaimInvitation(ClaimInvitation { token, name }) => {
            let [token, name] = [token, name].map(|text| text.as_deref().unwrap_or_default());
            vec![StoredInvitation::query(token), reserving(Some(name)), removed_name_query(name)]
        }
        InvitationRequest::RevokeInvitations(RevokeInvitations { contact, name }) => {
            revoked_indexes(contact, name.as_deref()).map(|index| index.query(BATCH_SIZE)).collect()
        }
        InvitationRequest::GetInvitation(GetInvitation { token })
        | InvitationRequest::ReleaseInvitation(ReleaseInvitation { token })
        | InvitationRequest::RedeemInvitation(RedeemInvitation { token }) => {
            vec![StoredInvitation::query(token)]
        }
    };
    queries.push(records::query_legacy());
    let next = move |user: &mut User,
                     request: &IqRequest<'_>,
                     query_result: Vec<QueryResult>,
                     effects: &mut Effects| {
        match records::migrate(query_result.last(), effects) {
            true => query_store(request, payload),
            false => decide(user, request, payload, &query_result, effects),
        }
    };
    Ok(HandlerResponse::Query(queries, Box::new(next)))
}

/// The lists whose invitations a [`RevokeInvitations`] removes.
fn revoked_indexes<'a>(contact: &'a str, name: Option<&'a str>) -> impl Iterator<Item = InvitationIndex<'a>> {
    [InvitationIndex::Contact(contact)].into_iter().chain(name.map(InvitationIndex::Name))
}

fn decide(
    user: &User,
    request: &IqRequest<'_>,
    payload: InvitationRequest,
    query_result: &[QueryResult],
    effects: &mut Effects,
) -> HandlerResult {
    let now = request.now.unix;
    let own = || StoredInvitation::read(query_result.first()).ok_or(StanzaCondition::ItemNotFound);
    match &payload {
        InvitationRequest::CreateInvitation(CreateInvitation {
            token,
            ends,
            name,
            contact,
            groups,
            skeleton,
            full_name,
            note,
            keeps_token,
            replaces,
        }) => {
            let mut invitation = StoredInvitation::new(token, name.as_deref(), contact.as_deref(), *ends);
            invitation.groups = groups.as_deref().map(Into::into);
            invitation.skeleton = skeleton.as_deref().map(Into::into);
            invitation.full_name = full_name.as_deref().map(Into::into);
            invitation.note = note.as_deref().map(Into::into);
            invitation.token = keeps_token.then(|| token.as_str().into());
            create(user, now, &invitation, replaces.as_deref(), query_result, effects)?;
        }
        InvitationRequest::UserInvite(UserInvite { token, ends, answer: response }) => {
            let contact = request.from.bare();
            let created = InvitationIndex::Contact(contact)
                .read(query_result.get(1))
                .iter()
                .filter(|invitation| invitation.ends > now)
                .count();
            if created >= INVITATIONS_OF_ACCOUNT_MAX {
                user.report_refused_invitation(request.from.to_bare(), token, effects);
                let text = format!(
                    "you already have {created} unused invitations; wait until one is used or expires"
                );
                let error = StanzaError::from(StanzaCondition::ResourceConstraint).with_text(text);
                return Err(LimitKind::Quota.add_to(error));
            }
            create(
                user,
                now,
                &StoredInvitation::new(token, None, Some(contact), *ends),
                None,
                query_result,
                effects,
            )?;
            return Ok(response.clone().map_or(HandlerResponse::Empty, HandlerResponse::Payload));
        }
        InvitationRequest::ClaimInvitation(payload) => {
            return claim(user, now, payload, query_result, effects);
        }
        InvitationRequest::RevokeInvitations(RevokeInvitations { contact, name }) => {
            let batch: Vec<StoredInvitation> = revoked_indexes(contact, name.as_deref())
                .zip(query_result)
                .flat_map(|(index, result)| index.read(Some(result)))
                .collect();
            for invitation in batch.iter() {
                invitation.remove(effects);
            }
            if !batch.is_empty() {
                return query_store(request, payload);
            }
        }
        // XEP-0445 4: the expiry is only checked here, so that nobody is refused halfway through the registration.
        InvitationRequest::GetInvitation(_) => {
            return details_response(
                own().ok().filter(|invitation| invitation.ends > now).ok_or(StanzaCondition::ItemNotFound)?,
            );
        }
        InvitationRequest::ReleaseInvitation(_) => own()?.set_claimed(None, effects),
        InvitationRequest::RedeemInvitation(_) => own()?.remove(effects),
    }
    Ok(HandlerResponse::Empty)
}

/// The invitations for this name, in the result of its query.
fn invitations_for(name: Option<&str>, query_result: Option<&QueryResult>) -> Vec<StoredInvitation> {
    InvitationIndex::Name(name.unwrap_or_default()).read(query_result)
}

fn create(
    user: &User,
    now: u64,
    invitation: &StoredInvitation,
    replaced_id: Option<&str>,
    query_result: &[QueryResult],
    effects: &mut Effects,
) -> Result<(), StanzaError> {
    let (replaced, others): (Vec<_>, Vec<_>) =
        invitations_for(invitation.name.as_deref(), query_result.first())
            .into_iter()
            .filter(|other| other.hash != invitation.hash)
            .partition(|other| replaced_id == Some(&other.id()));
    // XEP-0401 5.2: an invitation reserves its name while it is valid.
    if others.iter().any(|other| other.ends > now) {
        return Err(StanzaError::new(StanzaCondition::Conflict)
            .with_text("this username is reserved by another invitation; choose a different one"));
    }
    let expiry_time = user.hosts.expiry_time(now);
    for oldest in InvitationIndex::Expiry.read(query_result.get(2)) {
        if oldest.ends <= expiry_time {
            oldest.expire(effects);
        }
    }
    for earlier in replaced {
        earlier.remove(effects);
    }
    invitation.insert(effects);
    Ok(())
}

fn claim(
    user: &User,
    now: u64,
    payload: &ClaimInvitation,
    query_result: &[QueryResult],
    effects: &mut Effects,
) -> HandlerResult {
    let name = payload.name.as_deref();
    let was_removed =
        is_name_reserved(query_result.get(2), user.host.as_deref(), user.hosts.expiry_time(now));
    let reserving = invitations_for(name, query_result.get(1));
    // A stranger who took the name of a listed person would get that person's groups with the next spreadsheet.
    let may_choose = !was_removed && !reserving.iter().any(|other| other.is_open(now));
    if payload.token.is_none() {
        return if may_choose { Ok(HandlerResponse::Empty) } else { Err(StanzaCondition::Conflict.into()) };
    }
    let mut invitation = StoredInvitation::read(query_result.first()).ok_or(StanzaCondition::ItemNotFound)?;
    let is_available = match invitation.name.as_deref() {
        Some(reserved) if Some(reserved) != name => return Err(StanzaCondition::NotAcceptable.into()),
        Some(_) => !reserving.iter().any(|other| other.ends > now && other.hash != invitation.hash),
        None => may_choose,
    };
    if !is_available {
        return Err(StanzaCondition::Conflict.into());
    }
    if invitation.claimed.is_some_and(|claimed| now.abs_diff(claimed) < CLAIM_TTL) {
        return Err(StanzaCondition::ResourceConstraint.into());
    }
    invitation.set_claimed(Some(now), effects);
    details_response(invitation)
}

fn details_response(
    StoredInvitation { name, contact, groups, full_name, .. }: StoredInvitation,
) -> HandlerResult {
    respond_with(&InvitationDetails { name, contact, groups, full_name })
}
