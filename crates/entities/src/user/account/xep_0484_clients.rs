//! The installations of clients that log in to an account with an id (XEP-0388 2.3), and their tokens (XEP-0484 Fast
//! Authentication Streamlining Tokens, version 0.2.0). Each installation has a record. Sessions check tokens with
//! these records, and have them updated here. Operators use them to list the devices with access, and to remove one
//! or all of them ([`super::disabled`]).

use super::disabled;
use crate::protocol::Internal;
use crate::protocol::accounts::{AboutAccess, Bound, Chosen, Device, Devices, Disable, LoggedIn, Login};
use crate::stanza::xep_0203_delay::timestamp;
use crate::user::collection::CLIENTS;
use crate::user::feature::{Asked, Feature};
use crate::user::iq::{Answer, Reply, Request, in_turn, with};
use crate::user::{Fact, User, sessions};
use stentor_auth::limits::TOKEN_MILLISECONDS;
use stentor_auth::{KnownClient, TokenRecord};
use stentor_engine::{Effects, Now, Query, Record, Rows};
use stentor_xmpp::{Condition, StreamCondition, StreamError};

pub(crate) const FEATURE: Feature = Feature {
    requests: &[(Asked::Operator, Login::NAMESPACE, answer)],
    ..Feature::named("XEP-0484", "Fast Authentication Streamlining Tokens", "0.2.0")
};

/// Installations of one account. A browser that keeps no data is a new one at each login.
const CLIENTS_MAX: usize = 50;

/// Each request reads the records before it changes them, so they are handled in turn.
fn answer(user: &mut User, request: &Request<'_>, effects: &mut Effects) -> Answer {
    match request.decode()? {
        AboutAccess::Enable(_) => disabled::enable(user, request.now, effects),
        AboutAccess::Begin(begin) => sessions::begin_session(user, &begin, effects),
        AboutAccess::ShowState(_) => with(&disabled::state(user)),
        AboutAccess::ListDevices(_) => with_all(|_, _, records, _| list(&records)),
        asked => in_turn(|_, _, _| {
            with_all(|user, request, all, effects| change(user, request.now, asked, &all, effects))
        }),
    }
}

fn change(user: &mut User, now: Now, asked: AboutAccess, all: &[Record], effects: &mut Effects) -> Answer {
    match asked {
        AboutAccess::Login(given) => return login(user, now.unix, given, all, effects),
        AboutAccess::Bound(Bound { id, resource }) => bound(user, &id, &resource, all, effects),
        AboutAccess::RemoveDevice(device) => remove_client(user, now, &device.id, all, effects)?,
        AboutAccess::Disable(Disable { reason }) if user.account.is_some() => {
            disabled::disable_by(user, now, None, reason.as_deref(), all, effects);
        }
        _ => return Err(Condition::ItemNotFound.into()),
    }
    Ok(Reply::Done)
}

/// Reads the records of all installations, and passes them to `next`.
pub(super) fn with_all(
    next: impl FnOnce(&mut User, &Request<'_>, Vec<Record>, &mut Effects) -> Answer + Send + 'static,
) -> Answer {
    let all = Query::Records { collection: CLIENTS, after: None, limit: CLIENTS_MAX as u32 };
    let next = move |user: &mut User, request: &Request<'_>, rows: Vec<Rows>, effects: &mut Effects| {
        let Some(Rows::Records(records)) = rows.into_iter().next() else {
            return Err(Condition::InternalServerError.into());
        };
        next(user, request, records, effects)
    };
    Ok(Reply::Ask(vec![all], Box::new(next)))
}

/// A client has logged in. If it gets a new token, the answer has its expiry time.
fn login(user: &mut User, now: u64, given: Login, records: &[Record], effects: &mut Effects) -> Answer {
    if user.disabled.is_some() {
        return Err(Condition::NotAllowed.into());
    }
    let known = records.iter().find(|record| *record.key == *given.id);
    let known = known.and_then(|record| KnownClient::from_json(&record.value));
    if known.is_none() && records.len() >= CLIENTS_MAX {
        forget_one(user, now, records, effects);
    }
    let mut client = known.unwrap_or_else(|| KnownClient::new(now));
    client.seen = now;
    client.software = given.software.map(Into::into);
    client.device = given.device.map(Into::into);
    client.resource = given.resource.unwrap_or_default().into();
    match given.used {
        Some(number) if given.forgets => client.forget(&number),
        Some(number) => client.used(&number),
        None => {}
    }
    let mut answer = LoggedIn { ends: None };
    if let (Some(number), Some(mechanism), Some(credential)) =
        (given.token, given.mechanism, given.credential)
    {
        let ends = now + TOKEN_MILLISECONDS;
        let (number, mechanism, credential) = (number.into(), mechanism.into(), credential.into());
        client.new = Some(TokenRecord { number, mechanism, ends, credential });
        answer.ends = Some(timestamp(ends));
    }
    effects.put(CLIENTS, given.id, client.to_json());
    with(&answer)
}

/// Makes room for a further installation. Forgets the one that has been away longest, first of those that lose nothing.
fn forget_one(user: &User, now: u64, records: &[Record], effects: &mut Effects) {
    let is_in_use = |client: &KnownClient| {
        [&client.current, &client.new].into_iter().flatten().any(|token| token.ends > now)
            || user.resources.iter().any(|resource| is_of(resource.name(), client))
    };
    let clients =
        records.iter().map(|record| (record, KnownClient::from_json(&record.value).unwrap_or_default()));
    let Some((record, client)) = clients.min_by_key(|(_, client)| (is_in_use(client), client.seen)) else {
        return;
    };
    effects.delete(CLIENTS, record.key.clone());
    if is_in_use(&client) {
        let name = client.device.or(client.software).unwrap_or_else(|| record.key.clone());
        let text = format!(
            "The limit of devices of an account is {CLIENTS_MAX}. The device {name} needs the password at its next login."
        );
        user.tell_of_limit(&text, effects);
    }
}

/// An installation binds a resource whose name it has chosen itself. From now on, that name belongs to no other.
fn bound(user: &User, id: &str, name: &str, records: &[Record], effects: &mut Effects) {
    let is_in_use = |name: &str| {
        user.others().wakeable().iter().any(|it| it.client == name)
            || user.resources.iter().any(|it| it.name() == name)
    };
    for record in records {
        let Some(mut client) = KnownClient::from_json(&record.value) else { continue };
        let is_its = &*record.key == id;
        if is_its != client.bound.iter().any(|bound| &**bound == name) {
            client.bound.retain(|bound| &**bound != name && is_in_use(bound));
            client.bound.extend(is_its.then(|| name.into()));
            effects.put(CLIENTS, record.key.clone(), client.to_json());
        }
    }
}

/// True if a resource belongs to this installation.
pub(super) fn is_of(resource: &str, client: &KnownClient) -> bool {
    let is_named_by_server = !client.resource.is_empty() && resource.ends_with(&*client.resource);
    is_named_by_server || client.bound.iter().any(|bound| &**bound == resource)
}

/// Removes a client with its tokens, its sessions and its push registration.
pub(super) fn remove_client(
    user: &mut User,
    now: Now,
    id: &str,
    records: &[Record],
    effects: &mut Effects,
) -> Result<(), Condition> {
    let known = records.iter().find(|record| &*record.key == id).ok_or(Condition::ItemNotFound)?;
    effects.delete(CLIENTS, id);
    let Some(client) = KnownClient::from_json(&known.value) else { return Ok(()) };
    while let Some(index) = user.resources.iter().position(|resource| is_of(resource.name(), &client)) {
        user.end_resource(now, index, Some(removed()), effects);
    }
    user.tell(now, Fact::ClientsRemoved(&|resource| is_of(resource, &client)), effects);
    Ok(())
}

/// The error that ends the sessions of a removed device.
pub(crate) fn removed() -> StreamError {
    StreamError::new(StreamCondition::NotAuthorized).with_text("this device was removed from the account")
}

fn list(records: &[Record]) -> Answer {
    let device = |record: &Record| {
        let client = KnownClient::from_json(&record.value)?;
        let token_ends = [&client.current, &client.new].into_iter().flatten().map(|token| token.ends).max();
        let KnownClient { software, device, resource, since, seen, bound, .. } = client;
        let chosen = bound.into_iter().map(|name| Chosen { resource: name.into() }).collect();
        let (id, resource) = (record.key.to_string(), resource.into());
        Some(Device { id, software, device, resource, since, seen, token_ends, chosen })
    };
    with(&Devices { all: records.iter().filter_map(device).collect() })
}
