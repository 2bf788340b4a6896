//! The installations of clients that log in to an account with an id (XEP-0388 2.3), and their tokens (XEP-0484 Fast
//! Authentication Streamlining Tokens, version 0.2.0). Each installation has a record. Sessions check tokens with
//! these records, and have them updated here. Operators use them to list the devices with access, and to remove one
//! or all of them ([`super::disabled`]).

use super::access::AccessScope;
use super::{disabled, trash};
use crate::user::feature::{IqTarget, ProtocolFeature};
use crate::user::iq::{HandlerResponse, HandlerResult, IqContinuation, IqRequest, exclusive, respond_with};
use crate::user::{User, sessions};
use stentor_auth::limits::TOKEN_TTL_MILLISECONDS;
use stentor_auth::{Credential, KnownClient, TokenRecord};
use stentor_engine::{Effects, Now, QueryResult, StoreQuery, StoredRecord};
use stentor_entity_core::account_model::collection::{ACCOUNT, CLIENTS};
use stentor_entity_core::account_model::{CREDENTIALS, DisableCause, Disabling};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::accounts::{
    AccessRequest, ChosenResource, DeviceInfo, DeviceList, DeviceLogin, DeviceLoginResponse,
    DeviceRevocationNotice, DisableAccount, RESOURCE_ID_PREFIX, RecordBoundResource, RemoveDevice,
    TrashAccount,
};
use stentor_entity_core::stanza::xep_0203_delay::timestamp;
use stentor_xmpp::{StanzaCondition, StreamCondition, StreamError};

pub(crate) const FEATURE: ProtocolFeature = ProtocolFeature {
    requests: &[(IqTarget::Operator, DeviceLogin::NAMESPACE, handle_request)],
    ..ProtocolFeature::named("XEP-0484", "Fast Authentication Streamlining Tokens", "0.2.0")
};

/// The maximum number of installations of one account. A browser that keeps no data is a new one at each login.
const CLIENTS_MAX: usize = 50;

/// Handles a request about access. A change reads the records first, so changes run one at a time.
fn handle_request(user: &mut User, request: &IqRequest<'_>, effects: &mut Effects) -> HandlerResult {
    match request.decode()? {
        AccessRequest::EnableAccount(_) => exclusive(disabled::enable),
        AccessRequest::EnableIfAllowed(enable) => exclusive(move |user, request, effects| {
            disabled::enable_if_allowed(user, request.now, &enable, effects)
        }),
        AccessRequest::RestoreAccount(_) => exclusive(trash::restore),
        AccessRequest::BeginSession(begin) => sessions::begin_session(user, &begin, effects),
        AccessRequest::ListDevices(_) => with_clients(|_, _, records, _| list(records)),
        access_request => exclusive(|_, _, _| {
            with_clients(|user, request, all, effects| {
                change(user, request.now, access_request, &all, effects)
            })
        }),
    }
}

fn change(
    user: &mut User,
    now: Now,
    access_request: AccessRequest,
    all: &[StoredRecord],
    effects: &mut Effects,
) -> HandlerResult {
    match access_request {
        AccessRequest::DeviceLogin(given) => return login(user, now.unix, given, all, effects),
        AccessRequest::RecordBoundResource(RecordBoundResource { id, resource }) => {
            assign_name_in(user, &resource, Some(&id), all, effects)
        }
        AccessRequest::RemoveDevice(device) => remove_client(user, now, &device, all, effects)?,
        AccessRequest::DisableAccount(DisableAccount { reason, cause }) if user.account.is_some() => {
            let disabling = Disabling::new(cause.unwrap_or(DisableCause::Suspended), reason.as_deref());
            disabled::disable(user, now, disabling, all, effects);
        }
        AccessRequest::LogOutEverywhere(_) if user.account.is_some() => {
            let error = StreamError::new(StreamCondition::Reset).with_text("log in again");
            user.end_access(now, AccessScope::Account { except: None, installations: all }, &error, effects);
        }
        AccessRequest::TrashAccount(TrashAccount { erase_at }) if user.account.is_some() => {
            user.confirm_deletion(effects);
            trash::trash(user, now, erase_at, all, effects);
        }
        _ => return Err(StanzaCondition::ItemNotFound.into()),
    }
    Ok(HandlerResponse::Empty)
}

/// Reads the records of all installations, and passes them to `next`.
pub(super) fn with_clients(
    next: impl FnOnce(&mut User, &IqRequest<'_>, Vec<StoredRecord>, &mut Effects) -> HandlerResult
    + Send
    + 'static,
) -> HandlerResult {
    let all = StoreQuery::Records { collection: CLIENTS, after: None, limit: CLIENTS_MAX as u32 };
    let next = move |user: &mut User,
                     request: &IqRequest<'_>,
                     query_result: Vec<QueryResult>,
                     effects: &mut Effects| {
        let Some(QueryResult::Records(records)) = query_result.into_iter().next() else {
            return Err(StanzaCondition::InternalServerError.into());
        };
        next(user, request, records, effects)
    };
    Ok(HandlerResponse::Query(vec![all], Box::new(next)))
}

/// Records the login of a client. If it gets a new token, the response has the token's expiry time.
fn login(
    user: &mut User,
    now: u64,
    given: DeviceLogin,
    records: &[StoredRecord],
    effects: &mut Effects,
) -> HandlerResult {
    if user.disabled.is_some() {
        return Err(StanzaCondition::NotAllowed.into());
    }
    let record = records.iter().find(|record| *record.key == *given.id);
    let known = record.and_then(|record| KnownClient::from_json(&record.value));
    // The token may have been revoked since the session checked it. Then it must not earn a new one.
    if let Some(number) = given.used.as_deref() {
        let has_token =
            |client: &KnownClient| client.valid_tokens(now, None).any(|token| *token.number == *number);
        if !known.as_ref().is_some_and(has_token) {
            return Err(StanzaCondition::NotAuthorized.into());
        }
    }
    let mut evicted = None;
    if record.is_none() && records.len() >= CLIENTS_MAX {
        evicted = evict_one(user, now, given.credential.as_deref(), records, effects);
    }
    let mut client = known.unwrap_or_else(|| KnownClient::new(now));
    client.seen = now;
    client.software = given.software.map(Into::into);
    client.device = given.device.map(Into::into);
    client.resource = given.resource.unwrap_or_default().into();
    if let Some(tag) = given.tag.filter(|tag| user.resources.iter().all(|resource| resource.name() != tag)) {
        // A backend names the device by its tag when it registers it for push, also while it is offline.
        let others =
            records.iter().filter(|record| *record.key != *given.id && Some(&*record.key) != evicted);
        assign_name_in(user, &tag, None, others, effects);
        assign_name(user, &tag, &mut client, true);
    }
    match given.used {
        Some(number) if given.forgets => {
            client.revoke_token(&number);
            report_revocation(user, &given.id, effects);
        }
        Some(number) => client.record_token_use(&number),
        None => {}
    }
    let mut response = DeviceLoginResponse { ends: None };
    if let (Some(number), Some(mechanism), Some(credential)) =
        (given.token, given.mechanism, given.credential)
    {
        let ends = now + TOKEN_TTL_MILLISECONDS;
        let number = number.into();
        let mechanism = mechanism.into();
        let credential = credential.into();
        client.new = Some(TokenRecord { number, mechanism, ends, credential });
        response.ends = Some(timestamp(ends));
    }
    effects.put(CLIENTS, given.id, client.to_json());
    respond_with(&response)
}

/// Makes room for another installation by evicting the least recently seen one. Removed installations go first,
/// then unused ones. One with a push registration stays, since its record is needed to list and remove it. An account
/// has fewer registrations than records. `credential` is the digest of the account's credential, if it is known.
/// Returns the id of the evicted one.
fn evict_one<'a>(
    user: &User,
    now: u64,
    credential: Option<&str>,
    records: &'a [StoredRecord],
    effects: &mut Effects,
) -> Option<&'a str> {
    let is_in_use = |client: &KnownClient| {
        client.valid_tokens(now, credential).next().is_some()
            || user.resources.iter().any(|resource| belongs_to(resource.name(), client))
    };
    let registrations = user.all_listeners().wakeable();
    let has_push = |client: &KnownClient| {
        registrations.iter().any(|wakeable| wakeable.holders().any(|name| belongs_to(name, client)))
    };
    let clients =
        records.iter().map(|record| (record, KnownClient::from_json(&record.value).unwrap_or_default()));
    let evicted = clients.min_by_key(|(_, client)| (has_push(client), is_in_use(client), client.seen));
    let (record, client) = evicted?;
    effects.delete(CLIENTS, record.key.clone());
    if is_in_use(&client) {
        let name = client.device.or(client.software).unwrap_or_else(|| record.key.clone());
        let text = format!(
            "An account can have at most {CLIENTS_MAX} devices. The device {name} needs the password at its next \
             login."
        );
        user.notify_limit(&text, effects);
    }
    Some(&record.key)
}

/// Gives a name that an installation has chosen, as its resource or its tag, to the record with the id `owner`, and
/// takes it from the other records.
fn assign_name_in<'a>(
    user: &User,
    name: &str,
    owner: Option<&str>,
    records: impl IntoIterator<Item = &'a StoredRecord>,
    effects: &mut Effects,
) {
    for record in records {
        let Some(mut client) = KnownClient::from_json(&record.value) else { continue };
        if assign_name(user, name, &mut client, owner == Some(&record.key)) {
            effects.put(CLIENTS, record.key.clone(), client.to_json());
        }
    }
}

/// Gives a name to an installation, or takes it away. Returns true if that is a change, which also drops its unused names.
fn assign_name(user: &User, name: &str, client: &mut KnownClient, is_owner: bool) -> bool {
    if is_owner == client.bound.iter().any(|bound| &**bound == name) {
        return false;
    }
    let is_in_use = |name: &str| {
        user.all_listeners().wakeable().iter().any(|wakeable| wakeable.client == name)
            || user.resources.iter().any(|resource| resource.name() == name)
    };
    client.bound.retain(|bound| &**bound != name && is_in_use(bound));
    client.bound.extend(is_owner.then(|| name.into()));
    true
}

/// True if a resource belongs to this installation.
pub(super) fn belongs_to(resource: &str, client: &KnownClient) -> bool {
    let is_named_by_server = !client.resource.is_empty() && resource.ends_with(&*client.resource);
    is_named_by_server || client.bound.iter().any(|bound| &**bound == resource)
}

/// Removes the device with this id, with its tokens, sessions and push registrations. The id is that of an installation,
/// or names a resource. An installation can choose an id that looks like the other kind, so the id removes both.
pub(super) fn remove_client(
    user: &mut User,
    now: Now,
    RemoveDevice { id }: &RemoveDevice,
    records: &[StoredRecord],
    effects: &mut Effects,
) -> Result<(), StanzaCondition> {
    let names =
        id.strip_prefix(RESOURCE_ID_PREFIX).map(|name| resources_named(user, name)).unwrap_or_default();
    let mut clients = Vec::new();
    for record in records {
        let Some(client) = KnownClient::from_json(&record.value) else { continue };
        if &*record.key != id && !names.iter().any(|name| belongs_to(name, &client)) {
            continue;
        }
        // A tombstone takes its place among the `CLIENTS_MAX` records.
        match client.tombstone() {
            Some(tombstone) => effects.put(CLIENTS, record.key.clone(), tombstone.to_json()),
            None => effects.delete(CLIENTS, record.key.clone()),
        }
        clients.push(client);
    }
    if clients.is_empty() && names.is_empty() {
        return Err(StanzaCondition::ItemNotFound);
    }
    let is_removed = |resource: &str| {
        names.iter().any(|name| name == resource) || clients.iter().any(|client| belongs_to(resource, client))
    };
    user.end_access(now, AccessScope::Devices(&is_removed), &removed_error(), effects);
    report_revocation(user, id, effects);
    Ok(())
}

fn report_revocation(user: &User, device_id: &str, effects: &mut Effects) {
    let created = user.account.as_ref().map_or(0, |account| account.created);
    user.report_access(&DeviceRevocationNotice { id: device_id.to_owned(), created }, effects);
}

/// The resources that a name in a device's id stands for: those of the push registrations that were made under it, or
/// else itself.
fn resources_named(user: &User, name: &str) -> Vec<String> {
    let registrations = user.all_listeners().wakeable();
    let tagged = registrations.iter().filter(|wakeable| wakeable.tag.unwrap_or(wakeable.client) == name);
    let holders: Vec<String> = tagged.flat_map(|wakeable| wakeable.holders()).map(str::to_owned).collect();
    if holders.is_empty() { vec![name.to_owned()] } else { holders }
}

/// The error that ends the sessions of a removed device.
pub(crate) fn removed_error() -> StreamError {
    StreamError::new(StreamCondition::NotAuthorized).with_text("this device was removed from the account")
}

/// Lists the installations. Reads the account's credential first, because a new password revokes their tokens.
fn list(records: Vec<StoredRecord>) -> HandlerResult {
    let query = StoreQuery::Record { collection: ACCOUNT, key: CREDENTIALS.into() };
    let next: IqContinuation = Box::new(move |_, request, query_result, _| {
        let [QueryResult::Record(account)] = query_result.as_slice() else {
            return Err(StanzaCondition::InternalServerError.into());
        };
        let json = account.as_ref().and_then(|record| std::str::from_utf8(&record.value).ok());
        let credential = json.and_then(|json| Credential::from_json(json).ok());
        let digest = credential.map(|credential| credential.digest());
        let devices =
            records.iter().filter_map(|record| describe(record, request.now.unix, digest.as_deref()));
        respond_with(&DeviceList { all: devices.collect() })
    });
    Ok(HandlerResponse::Query(vec![query], next))
}

/// The installation in a record. `None` if it was removed.
fn describe(record: &StoredRecord, now: u64, credential: Option<&str>) -> Option<DeviceInfo> {
    let client = KnownClient::from_json(&record.value)?;
    let token_ends = client.valid_tokens(now, credential).map(|token| token.ends).max();
    let KnownClient { software, device, resource, since, seen, bound, .. } = client;
    let chosen = bound.into_iter().map(|name| ChosenResource { resource: name.into() }).collect();
    let id = record.key.to_string();
    let resource = resource.into();
    Some(DeviceInfo { id, software, device, resource, since, seen, token_ends, chosen })
}
