//! Accounts that are removed and created again.

use bytes::Bytes;
use std::sync::Arc;
use stentor_accounts::User;
use stentor_engine::{
    ClusterMemberId, Effects, Entity, EntityCommand, EntityEvent, EntityKey, Epoch, FromSession, LogId, Now,
    OutgoingEffect, QueryResult, RequestId, SessionKey, StoreWrite, ToSession,
};
use stentor_entities::KINDS;
use stentor_entity_core::{HostProfile, Hosts, UserLimits, VirtualHost};
use stentor_xmpp::{BareJid, Stanza};

const SESSION: SessionKey = SessionKey { member: ClusterMemberId(1), arbiter: 0, serial: 1 };

/// A user whose account is not in the store: it was never created, or it was removed.
fn new_user(now: Now) -> User {
    let host = VirtualHost::new("example.org", HostProfile::default());
    let hosts = Arc::new(Hosts::new(&KINDS, vec![host], UserLimits::default(), "1", 0));
    let key = EntityKey::User(BareJid::parse("a@example.org").expect("an address"));
    let (mut user, _) = User::new(key, Epoch(1), &hosts);
    let nothing = || QueryResult::Records(Vec::new());
    let log = QueryResult::Log(Vec::new());
    let query_result = vec![
        QueryResult::Record(None),
        nothing(),
        nothing(),
        nothing(),
        nothing(),
        nothing(),
        QueryResult::Tail(LogId(0)),
        nothing(),
        log,
        nothing(),
    ];
    user.on_loaded(now, query_result, &mut Effects::new());
    user
}

fn command(user: &mut User, now: Now, command: EntityCommand) {
    user.handle(now, EntityEvent::Command(RequestId(1), command), &mut Effects::new());
}

/// Logs in and sends this many messages to another account. Returns their ids in the log.
fn send(user: &mut User, now: Now, messages: u64) -> Vec<u64> {
    let mut effects = Effects::new();
    let bind = FromSession::Bind { resource: format!("{:032x}", now.unix).into(), peer: None };
    user.handle(now, EntityEvent::Session(SESSION, bind), &mut effects);
    let bound = effects.outgoing().iter().find_map(|effect| match effect {
        OutgoingEffect::Session(_, ToSession::Bound { attachment, .. }) => Some(*attachment),
        _ => None,
    });
    let text = "<message xmlns='jabber:client' to='b@example.org'><body>x</body></message>";
    let stanzas = (0..messages).map(|_| Stanza::parse(text).expect("a stanza")).collect();
    let inbound = FromSession::Inbound { attachment: bound.expect("it is bound"), first: 1, stanzas };
    let mut effects = Effects::new();
    user.handle(now, EntityEvent::Session(SESSION, inbound), &mut effects);
    let appended = effects.writes().iter().filter_map(|write| match write {
        StoreWrite::Append(append) => Some(append.id.0),
        _ => None,
    });
    appended.collect()
}

#[test]
fn recreated_account_does_not_reuse_log_ids() {
    let at = |unix| Now { monotonic: unix, unix };
    let create = || EntityCommand::CreateAccount(Bytes::from_static(b"{}"));
    let mut user = new_user(at(1_000));
    command(&mut user, at(1_000), create());
    let first = send(&mut user, at(1_000), 20);
    assert_eq!(first.len(), 20);
    assert!(first.is_sorted());

    command(&mut user, at(1_001), EntityCommand::RemoveAccount);
    command(&mut user, at(1_001), create());
    let second = send(&mut user, at(1_001), 1);
    assert!(second.first() > first.last(), "made again at once: {second:?} after {first:?}");

    let mut reloaded = new_user(at(1_002));
    command(&mut reloaded, at(1_002), create());
    let third = send(&mut reloaded, at(1_002), 1);
    assert!(third.first() > second.first(), "made again after it was dropped: {third:?} after {second:?}");
}
