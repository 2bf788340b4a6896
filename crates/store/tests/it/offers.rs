//! Write sets that follow an offer. MongoDB gets none, see [`stentor_store::StoreBackend::rejects_orphans`].

use crate::databases::{DatabaseKind, Engines};
use crate::engines::*;
use stentor_engine::{
    CommitError, CommitOffer, EntityKey, ForwardedStanza, LogId, OfferRole, OutboxEntryId, StoreQuery,
    StoreWrite, WriteSet,
};
use stentor_xmpp::Stanza;

fn follower(sender: &EntityKey, owner: &EntityKey, writes: Vec<StoreWrite>) -> WriteSet {
    let name = OutboxEntryId { sender: sender.clone(), id: LogId(1) };
    let stanza = ForwardedStanza { name, previous: None, stanza: Stanza::parse("<message/>").unwrap() };
    WriteSet {
        offer_role: Some(OfferRole::Follower(CommitOffer::new(owner.clone(), stanza))),
        ..set(owner, writes)
    }
}

fn followers_are_rejected_with_their_sender(engines: Engines) {
    let [a, b, c, other] = ["a@x", "b@x", "c@x", "other@x"].map(user);
    for mut fixture in engines.open() {
        let chain = |first: Vec<StoreWrite>, id, of_other| {
            let entry = |id| vec![append(id, "x")];
            vec![
                set(&a, first),
                follower(&a, &b, entry(id)),
                follower(&b, &c, entry(id)),
                set(&other, entry(of_other)),
            ]
        };
        assert_eq!(fixture.commit(chain(vec![append(1, "x")], 1, 1)), [], "{}", fixture.name);
        // The first conflict is with a stored row, and the second within the batch.
        for (of_other, conflict) in [(2, vec![append(1, "x")]), (3, vec![append(5, "x"), append(4, "x")])] {
            let orphaned = |owner: &EntityKey| (owner.clone(), CommitError::Orphaned);
            let expected = [(a.clone(), CommitError::Conflict), orphaned(&b), orphaned(&c)];
            assert_eq!(fixture.commit(chain(conflict, 2, of_other)), expected, "{}", fixture.name);
            for (owner, tail) in [(&b, 1), (&c, 1), (&other, of_other)] {
                fixture.check("after a refusal", owner, StoreQuery::Tail, is_tail(tail));
            }
        }
        let refused = fixture.commit(chain(vec![append(2, "x")], 2, 1));
        assert_eq!(refused, [(other.clone(), CommitError::Conflict)], "{}", fixture.name);
        fixture.check("beside another refusal", &c, StoreQuery::Tail, is_tail(2));
        assert_eq!(fixture.commit(vec![follower(&a, &user("nobody@x"), Vec::new())]), [], "{}", fixture.name);
    }
}

#[test]
fn followers_are_rejected_on_embedded_engines() {
    followers_are_rejected_with_their_sender(Engines::Embedded);
}

#[test]
#[ignore = "needs PostgreSQL"]
fn followers_are_rejected_on_postgres() {
    followers_are_rejected_with_their_sender(Engines::Database(DatabaseKind::Postgres));
}
