//! XEP-0045 8 and 9: requests of moderators and administrators.

use super::{A, B, C, R, administers, done, join, refused, room, said, says};
use std::assert_matches;

#[test]
fn kicked_occupant_leaves_the_room() {
    let mut scenario = room(&[], &[(B, "bob"), (C, "carol")]);
    administers(&mut scenario, B, "set", "<item nick='carol' role='none'/>");
    scenario.assert_received(B, &[&refused(B, "forbidden")]);
    administers(&mut scenario, A, "set", "<item nick='carol' role='none'><reason>out!</reason></item>");
    let kicked = "<presence …/carol' type='unavailable'>…role='none' jid='carol@a.example/x'>\
                  <actor nick='ann'/><reason>out!</reason></item>";
    scenario.assert_received(C, &[&format!("{kicked}<status code='110'/><status code='307'/></x>…")]);
    scenario.assert_received(A, &[&done(A), &format!("{kicked}<status code='307'/></x>…")]);
    scenario.assert_received(
        B,
        &["<presence …/carol' type='unavailable'>…role='none'><actor …<status code='307'/></x>…"],
    );
    scenario.sends(C, &says("1"));
    scenario.assert_received(C, &["<message …type='error' id='1'><error type='modify'><not-acceptable …"]);
    administers(&mut scenario, A, "set", "<item nick='carol' role='none'/>");
    scenario.assert_received(A, &[&refused(A, "item-not-found")]);
}

#[test]
fn outcast_cannot_enter_again() {
    let mut scenario = room(&[], &[(B, "bob")]);
    administers(&mut scenario, A, "set", "<item affiliation='outcast' jid='alice@a.example'/>");
    scenario.assert_received(A, &[&refused(A, "conflict")]);
    administers(&mut scenario, A, "set", "<item affiliation='admin' jid='bob@b.example'/>");
    scenario.clear();
    administers(&mut scenario, B, "set", "<item affiliation='outcast' jid='bob@b.example'/>");
    scenario.assert_received(B, &[&refused(B, "conflict")]);
    administers(&mut scenario, A, "set", "<item affiliation='none' jid='bob@b.example'/>");
    scenario.clear();
    administers(
        &mut scenario,
        A,
        "set",
        "<item affiliation='outcast' jid='b.example'><reason>all</reason></item>",
    );
    scenario.assert_received(
        B,
        &["<presence …/bob' type='unavailable'>…affiliation='outcast' role='none'…<status code='301'/></x>…"],
    );
    scenario.restarts();
    scenario.come_online(&[A, B]);
    scenario.sends(B, &join("bob"));
    scenario.assert_received(B, &["<presence …type='error'><error type='auth'><forbidden …"]);
    // She has not entered the room again. The room notifies her that she is not in it.
    scenario.assert_received(
        A,
        &["<presence …/ann' type='unavailable'>…<status code='110'/><status code='333'/></x>…"],
    );
    administers(&mut scenario, A, "get", "<item affiliation='outcast'/>");
    scenario.assert_received(
        A,
        &["<iq …<item affiliation='outcast' jid='b.example'><reason>all</reason></item></query></iq>"],
    );
}

/// A request with several changes is carried out completely or not at all.
#[test]
fn last_owner_cannot_be_removed() {
    let mut scenario = room(&[], &[(B, "bob")]);
    let items =
        "<item affiliation='member' jid='bob@b.example'/><item affiliation='none' jid='alice@a.example'/>";
    administers(&mut scenario, A, "set", items);
    scenario.assert_received(A, &[&refused(A, "conflict")]);
    scenario.assert_received(B, &[]);
    let items =
        "<item affiliation='owner' jid='bob@b.example'/><item affiliation='none' jid='alice@a.example'/>";
    administers(&mut scenario, A, "set", items);
    scenario.assert_received(
        B,
        &[
            "<presence …/bob'>…affiliation='owner' role='moderator' …",
            "<presence …/ann'>…",
            "<presence …/ann'>…affiliation='none' role='participant' …",
        ],
    );
}

/// For encrypted groups, each member can read the list of all members, whether they are in the room or not.
#[test]
fn members_can_read_lists_in_non_anonymous_rooms() {
    let mut scenario = room(&[("membersonly", "1"), ("whois", "anyone")], &[]);
    administers(&mut scenario, A, "set", "<item affiliation='member' jid='bob@b.example'/>");
    scenario.assert_received(
        A,
        &[&done(A), "<message …affiliation='member' jid='bob@b.example' role='none'/></x>…"],
    );
    // 9.5: the new member gets an invitation.
    scenario.assert_received(B, &["<message …<invite from='alice@a.example'/></x>…"]);
    scenario.room_dies(R);
    for (list, member) in [("member", "bob@b.example"), ("owner", "alice@a.example")] {
        administers(&mut scenario, B, "get", &format!("<item affiliation='{list}'/>"));
        scenario
            .assert_received(B, &[&format!("<iq …<item affiliation='{list}' jid='{member}'/></query></iq>")]);
        administers(&mut scenario, C, "get", &format!("<item affiliation='{list}'/>"));
        scenario.assert_received(C, &[&refused(C, "forbidden")]);
    }
    super::configures(&mut scenario, A, &[("whois", "moderators")]);
    administers(&mut scenario, B, "get", "<item affiliation='member'/>");
    scenario.assert_received(B, &[&refused(B, "forbidden")]);
}

/// XEP-0425: the message is removed from the history. Occupants who enter later see that a moderator removed it.
#[test]
fn moderator_retracts_a_message() {
    let mut scenario = room(&[], &[(B, "bob")]);
    scenario.sends(B, &says("magic"));
    let got = scenario.take(A).pop().expect("the message");
    let (_, rest) = got.split_once("by='coven@rooms.a.example' id='").expect("a stanza id");
    let id = rest.split('\'').next().expect("an id");
    let retract = "<retract xmlns='urn:xmpp:message-retract:1'/><reason>no</reason>";
    let moderate = format!("<moderate xmlns='urn:xmpp:message-moderate:1' id='{id}'>{retract}</moderate>");
    scenario.clear();
    scenario.sends(B, &format!("<iq type='set' id='q' to='{R}'>{moderate}</iq>"));
    scenario.assert_received(B, &[&refused(B, "forbidden")]);
    scenario.sends(A, &format!("<iq type='set' id='q' to='{R}'>{moderate}</iq>"));
    let notification = format!(
        "<message …<retract xmlns='urn:xmpp:message-retract:1' id='{id}'><moderated …<reason>no</reason>…"
    );
    scenario.assert_received(A, &[&notification, &done(A)]);
    // The tombstone keeps the moderator and his reason, whoever retracts the message again.
    scenario.clear();
    scenario.sends(A, &format!("<iq type='set' id='q' to='{R}'>{moderate}</iq>"));
    scenario.assert_received(A, &[&done(A)]);
    let own = format!("<retract xmlns='urn:xmpp:message-retract:1' id='{id}'/>");
    scenario.sends(B, &format!("<message type='groupchat' to='{R}'>{own}</message>"));
    let log = scenario.log_of_room(R);
    let tombstone = log.iter().find(|entry| entry.contains("<retracted")).expect("a tombstone");
    assert!(tombstone.contains("<moderated") && tombstone.contains("<reason>no</reason>"), "{tombstone}");
    scenario.sends(C, &join("carol"));
    let got = scenario.take(C);
    assert!(!got.iter().any(|got| got.contains("magic")) && got.iter().any(|got| got.contains("<moderated")));
    let log = scenario.log_of_room(R);
    assert!(
        log.iter().any(|entry| entry.contains("<retracted"))
            && !log.iter().any(|entry| entry.contains("<body>magic"))
    );
}

/// A member is removed by an owner who is not in the room, and has to leave the room.
#[test]
fn removed_member_must_leave_the_room() {
    let mut scenario = room(&[], &[(B, "bob")]);
    administers(&mut scenario, A, "set", "<item affiliation='member' jid='bob@b.example'/>");
    super::configures(&mut scenario, A, &[("membersonly", "1")]);
    scenario.sends(A, &format!("<presence type='unavailable' to='{R}/ann'/>"));
    scenario.clear();
    administers(&mut scenario, A, "set", "<item affiliation='none' jid='bob@b.example'/>");
    scenario.assert_received(A, &[&done(A)]);
    scenario.assert_received(B, &["<presence …/bob' type='unavailable'>…<status code='321'/></x>…"]);
}

/// Members of an encrypted room encrypt for everybody on its lists. A removed account must not stay on them.
#[test]
fn removed_account_leaves_all_member_lists() {
    let mut scenario = room(&[("membersonly", "1"), ("whois", "anyone")], &[]);
    let member = "<item affiliation='member' nick='bob' jid='bob@b.example'/>";
    administers(&mut scenario, A, "set", member);
    scenario.advance_time(60);
    scenario.restarts();
    scenario.command("bob@b.example", stentor_engine::EntityCommand::RemoveAccount);
    scenario.advance_time(stentor_scenarios::SENDERS_RETENTION_SECONDS);
    let is_his = |row: &stentor_store::OwnedRow| *row.owner.address == *"bob@b.example";
    let left: Vec<_> = scenario.memory.rows().filter(is_his).map(|row| row.row).collect();
    assert_matches!(left.as_slice(), [stentor_store::StoredRow::Tail(_)], "no more is left of it: {left:?}");
    scenario.come_online(&[A]);
    administers(&mut scenario, A, "get", "<item affiliation='member'/>");
    let got = scenario.take(A).concat();
    assert!(got.contains("<query xmlns='http://jabber.org/protocol/muc#admin'/></iq>"), "{got}");
}

/// A new account does not get the hats of a removed account with the same name, even if that was no member.
#[test]
fn hats_are_removed_with_their_account() {
    let mut scenario = room(&[], &[]);
    let field = |var: &str, value: &str| format!("<field var='hats#{var}'><value>{value}</value></field>");
    let hat = field("uri", "urn:example#teacher");
    for (name, more) in [("create", field("title", "Teacher")), ("assign", field("jid", "bob@b.example"))] {
        let form = format!("<x xmlns='jabber:x:data' type='submit'>{hat}{more}</x>");
        let node = format!("urn:xmpp:hats:commands:{name}");
        let command =
            format!("<command xmlns='http://jabber.org/protocol/commands' node='{node}'>{form}</command>");
        scenario.sends(A, &format!("<iq type='set' id='q' to='{R}'>{command}</iq>"));
        assert!(scenario.take(A).concat().contains("status='completed'"), "{name}");
    }
    scenario.command("bob@b.example", stentor_engine::EntityCommand::RemoveAccount);
    scenario.account("bob@b.example");
    scenario.come_online(&[B]);
    scenario.sends(B, &join("bob"));
    let got = scenario.take(B).concat();
    assert!(got.contains("<status code='110'/>") && !got.contains("Teacher"), "{got}");
}

/// Occupants are notified when a person gets another affiliation, even if he is not in the room. So is the person
/// himself.
#[test]
fn affiliation_changes_are_notified_at_once() {
    let mut scenario = room(&[("whois", "anyone")], &[(B, "bob")]);
    for affiliation in ["member", "admin", "owner", "outcast", "none"] {
        let item = format!("<item affiliation='{affiliation}' jid='carol@a.example'/>");
        administers(&mut scenario, A, "set", &item);
        let item = format!("<item affiliation='{affiliation}' jid='carol@a.example' role='none'/>");
        scenario.assert_received(B, &[&format!("<message …{item}</x>…")]);
        let notification = format!("<message …{item}<status code='101'/></x>…");
        scenario.assert_received(C, &[&notification]);
    }
}

/// 9.2: a person's own affiliation has priority over that of his domain.
#[test]
fn domain_ban_spares_affiliated_users() {
    let mut scenario = room(&[], &[(B, "bob"), (C, "carol")]);
    administers(&mut scenario, A, "set", "<item affiliation='outcast' jid='a.example'/>");
    scenario.assert_received(C, &["<presence …/carol' type='unavailable'>…<status code='301'/></x>…"]);
    scenario.assert_received(B, &["<presence …/carol' type='unavailable'>…<status code='301'/></x>…"]);
    scenario.sends(A, &says("1"));
    scenario.assert_received(B, &[&said(B, "ann", "1")]);
}

/// Clients that only know the older version of XEP-0425 send and get its elements.
#[test]
fn legacy_moderation_request_is_supported() {
    let mut scenario = room(&[], &[(B, "bob")]);
    scenario.sends(B, &says("magic"));
    let got = scenario.take(A).pop().expect("the message");
    let (_, rest) = got.split_once("by='coven@rooms.a.example' id='").expect("a stanza id");
    let id = rest.split('\'').next().expect("an id");
    scenario.clear();
    let moderate = "<moderate xmlns='urn:xmpp:message-moderate:0'><retract xmlns='urn:xmpp:message-retract:0'/>\
                    <reason>no</reason></moderate>";
    let request = format!("<apply-to xmlns='urn:xmpp:fasten:0' id='{id}'>{moderate}</apply-to>");
    scenario.sends(A, &format!("<iq type='set' id='q' to='{R}'>{request}</iq>"));
    let notification = format!(
        "<message …<retract xmlns='urn:xmpp:message-retract:1' id='{id}'>…<reason>no</reason>…\
         <apply-to xmlns='urn:xmpp:fasten:0' id='{id}'><moderated xmlns='urn:xmpp:message-moderate:0' \
         by='{R}/ann'><retract xmlns='urn:xmpp:message-retract:0'/><reason>no</reason></moderated></apply-to>…"
    );
    scenario.assert_received(B, &[&notification]);
    scenario.assert_received(A, &[&notification, &done(A)]);
}

#[test]
fn one_request_gets_each_list_once() {
    let mut scenario = room(&[], &[]);
    let items =
        "<item jid='bob@b.example' affiliation='admin'/><item jid='carol@a.example' affiliation='member'/>";
    administers(&mut scenario, A, "set", items);
    scenario.clear();
    let lists =
        ["admin", "owner", "member", "admin"].map(|list| format!("<item affiliation='{list}'/>")).concat();
    administers(&mut scenario, A, "get", &lists);
    assert_eq!(scenario.take(A).concat().matches("<item ").count(), 3);
    // An admin may read the members, but not the owners.
    administers(&mut scenario, B, "get", "<item affiliation='member'/><item affiliation='owner'/>");
    scenario.assert_received(B, &[&refused(B, "forbidden")]);
}

#[test]
fn ban_does_not_end_an_empty_temporary_room() {
    let mut scenario = room(&[], &[]);
    scenario.sends(A, &format!("<presence to='{R}/ann' type='unavailable'/>"));
    super::configures(&mut scenario, A, &[("persistentroom", "0")]);
    administers(&mut scenario, A, "set", "<item affiliation='outcast' jid='bob@b.example'/>");
    scenario.clear();
    scenario.sends(B, &join("bob"));
    scenario.assert_received(B, &["<presence …type='error'…<forbidden …"]);
}
