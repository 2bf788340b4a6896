//! Stanzas that the room passes from one occupant to another: private messages, requests, invitations.

use super::{A, B, C, R, join, room};

#[test]
fn a_private_message_reaches_one_occupant() {
    let mut scenario = room(&[], &[(B, "bob"), (C, "carol")]);
    scenario.sends(B, &format!("<message type='chat' id='w' to='{R}/ann'><body>psst</body></message>"));
    scenario.assert_received(A, &["<message to='alice@a.example/x' from='coven@rooms.a.example/bob' type='chat' id='w'>…muc#user'/>…"]);
    scenario.assert_received(C, &[]);
    let mut check = |to: &str, kind: &str, condition: &str| {
        scenario
            .sends(B, &format!("<message type='{kind}' id='w' to='{R}/{to}'><body>psst</body></message>"));
        scenario.assert_received(B, &[&format!("<message …type='error' id='w'>…<{condition} …")]);
    };
    check("dave", "chat", "item-not-found");
    check("ann", "groupchat", "bad-request");
}

/// 17.4: neither occupant learns the other's address.
#[test]
fn room_forwards_requests_and_responses() {
    let mut scenario = room(&[], &[(B, "bob"), (C, "carol")]);
    let version = "<query xmlns='jabber:iq:version'/>";
    scenario.sends(B, &format!("<iq type='get' id='v' to='{R}/carol'>{version}</iq>"));
    let got = scenario.take(C).pop().expect("a request");
    assert!(
        got.starts_with("<iq to='carol@a.example/x' from='coven@rooms.a.example/bob' type='get' id='room-"),
        "{got}"
    );
    let (_, rest) = got.split_once("id='").expect("an id");
    let id = rest.split('\'').next().expect("an id");
    scenario.sends(C, &format!("<iq type='result' id='{id}' to='{R}/bob'>{version}</iq>"));
    scenario.assert_received(
        B,
        &["<iq to='bob@b.example/x' from='coven@rooms.a.example/carol' type='result' id='v'>…"],
    );
    // If the occupant leaves without responding, the room responds with an error.
    scenario.sends(B, &format!("<iq type='get' id='v' to='{R}/carol'>{version}</iq>"));
    scenario.closes(C);
    let got = scenario.take(B);
    assert!(got[0].contains("type='error' id='v'") && got[0].contains("recipient-unavailable"), "{got:#?}");
}

#[test]
fn invited_person_may_enter_a_members_only_room() {
    let mut scenario = room(&[("membersonly", "1"), ("allowinvites", "0")], &[]);
    let invite = |to: &str| {
        let x = format!(
            "<x xmlns='http://jabber.org/protocol/muc#user'><invite to='{to}'><reason>come</reason></invite></x>"
        );
        format!("<message id='i' to='{R}'>{x}</message>")
    };
    scenario.closes(B);
    scenario.sends(A, &invite("bob@b.example"));
    scenario.come_online(&[B]);
    let got = scenario.log("bob@b.example");
    assert!(
        got.iter().any(|got| got.contains("<invite from='coven@rooms.a.example/ann'><reason>come<")),
        "{got:#?}"
    );
    scenario.sends(B, &join("bob"));
    assert!(scenario.take(B)[0].contains("/ann'"), "he is a member");
    scenario.clear();
    // 9.5: a member may invite others only if the room allows it.
    scenario.sends(B, &invite("carol@a.example"));
    scenario.assert_received(B, &["<message …type='error' id='i'>…<forbidden …"]);
    super::configures(&mut scenario, A, &[("allowinvites", "1")]);
    scenario.clear();
    scenario.sends(B, &invite("carol@a.example"));
    scenario.assert_received(C, &["<message …<invite …"]);
}

/// 7.8.2: clients encrypt for all members. So an address that does not exist does not stay on the list.
#[test]
fn failed_invitation_creates_no_member() {
    let mut scenario = room(&[("membersonly", "1")], &[]);
    let invite = |to: &str| {
        let x = format!("<x xmlns='http://jabber.org/protocol/muc#user'><invite to='{to}'/></x>");
        format!("<message id='i' to='{R}'>{x}</message>")
    };
    let item = "<item affiliation='member' jid='nobody@a.example'/>";
    let members = |scenario: &mut stentor_scenarios::Scenario| {
        scenario.clear();
        super::administers(scenario, A, "get", "<item affiliation='member'/>");
        scenario.take(A).concat().matches("<item ").count()
    };
    scenario.sends(A, &invite("nobody@a.example"));
    let got = scenario.take(A).concat();
    assert!(got.contains("type='error' id='i'") && got.contains("<item-not-found"), "{got}");
    assert_eq!(members(&mut scenario), 0);
    // Somebody whom an admin has made a member stays one.
    super::administers(&mut scenario, A, "set", item);
    scenario.sends(A, &invite("nobody@a.example"));
    assert_eq!(members(&mut scenario), 1);
}

/// 7.9: a chat of two people continues in a room.
#[test]
fn an_invitation_continues_a_chat() {
    let mut scenario = room(&[("passwordprotectedroom", "1"), ("roomsecret", "cauldronburn")], &[]);
    let content = "<reason>Now Hecate too.</reason><continue thread='e0ffe42b'/>";
    let invite = format!("<invite to='bob@b.example/x'>{content}</invite>");
    let x = format!("<x xmlns='http://jabber.org/protocol/muc#user'>{invite}</x>");
    scenario.sends(A, &format!("<message id='i' to='{R}'>{x}</message>"));
    let invited = format!("<invite from='{R}/ann'>{content}</invite><password>cauldronburn</password></x>");
    let direct = format!(
        "<x xmlns='jabber:x:conference' jid='{R}' password='cauldronburn' reason='Now Hecate too.'/>"
    );
    let body = format!("<body>You are invited to the room {R}. Reason: Now Hecate too.</body>");
    scenario.assert_received(B, &[&format!("<message …{invited}{direct}{body}…")]);
}

/// 7.8.2: the refusal goes to the address from which the invitation was sent. Nobody can use this to find out who is
/// in the room.
#[test]
fn decline_reaches_only_the_inviter() {
    let mut scenario = room(&[], &[(B, "bob")]);
    let decline = |to: &str| {
        let decline = format!("<decline to='{to}'><reason>No time.</reason></decline>");
        format!(
            "<message id='i' to='{R}'><x xmlns='http://jabber.org/protocol/muc#user'>{decline}</x></message>"
        )
    };
    scenario.sends(C, &decline(&format!("{R}/bob")));
    scenario.assert_received(B, &["<message …<decline from='carol@a.example'>…"]);
    scenario.assert_received(C, &[]);
    for person in ["bob@b.example", "alice@a.example", "nobody@a.example"] {
        scenario.sends(C, &decline(person));
        scenario.assert_received(C, &["<message …type='error' id='i'>…<item-not-found …"]);
    }
    scenario.assert_received(A, &[]);
    scenario.assert_received(B, &[]);
    super::configures(&mut scenario, A, &[("whois", "anyone")]);
    scenario.clear();
    scenario.sends(C, &decline("alice@a.example"));
    scenario.assert_received(A, &["<message …<decline from='carol@a.example'>…"]);
}

/// 7.10, 7.12: a registered nickname is reserved for one person.
#[test]
fn registered_nickname_is_reserved() {
    let mut scenario = room(&[], &[]);
    let field = "<field var='muc#register_roomnick'><value>bob</value></field>";
    let form = format!("<x xmlns='jabber:x:data' type='submit'>{field}</x>");
    let register = |content: &str| format!("<query xmlns='jabber:iq:register'>{content}</query>");
    scenario.sends(B, &format!("<iq type='set' id='q' to='{R}'>{}</iq>", register(&form)));
    scenario.assert_received(B, &["<message …<status code='101'/>…", &super::done(B)]);
    scenario.sends(B, &format!("<iq type='get' id='q' to='{R}'>{}</iq>", register("")));
    scenario.assert_received(B, &["<iq …<registered/><username>bob</username><x …</x></query></iq>"]);
    scenario.room_dies(R);
    scenario.sends(C, &join("bob"));
    scenario.assert_received(C, &["<presence …<conflict …"]);
    let node = "<query xmlns='http://jabber.org/protocol/disco#info' node='x-roomuser-item'/>";
    scenario.sends(B, &format!("<iq type='get' id='q' to='{R}'>{node}</iq>"));
    scenario
        .assert_received(B, &["<iq …<identity category='conference' type='text' name='bob'/></query></iq>"]);
    // XEP-0077 3.2: a user who is not registered cannot remove his registration.
    scenario.sends(B, &format!("<iq type='set' id='q' to='{R}'>{}</iq>", register("<remove/>")));
    scenario.assert_received(B, &["<message …<status code='101'/>…", &super::done(B)]);
    scenario.sends(B, &format!("<iq type='set' id='q' to='{R}'>{}</iq>", register("<remove/>")));
    scenario.assert_received(B, &[&super::refused(B, "registration-required")]);
}

/// 5.2.2: members have voice. So nobody can register as a member in a moderated room.
#[test]
fn a_visitor_does_not_give_himself_voice() {
    let mut scenario = room(&[("moderatedroom", "1")], &[(B, "bob")]);
    let field = "<field var='muc#register_roomnick'><value>bob</value></field>";
    let form = format!("<x xmlns='jabber:x:data' type='submit'>{field}</x>");
    let register = format!("<query xmlns='jabber:iq:register'>{form}</query>");
    scenario.sends(B, &format!("<iq type='set' id='q' to='{R}'>{register}</iq>"));
    scenario.assert_received(B, &[&super::refused(B, "not-allowed")]);
    scenario.sends(B, &super::says("1"));
    scenario.assert_received(B, &["<message …type='error' id='1'><error type='auth'><forbidden …"]);
}

/// The server responds to the request on behalf of the person's account. The response does not show the address.
#[test]
fn occupant_vcard_is_that_of_the_account() {
    let mut scenario = room(&[], &[(B, "bob"), (C, "carol")]);
    let card = |inner: &str| format!("<vCard xmlns='vcard-temp'>{inner}</vCard>");
    scenario.sends(C, &format!("<iq type='set' id='c'>{}</iq>", card("<FN>Carol</FN>")));
    scenario.clear();
    scenario.sends(B, &format!("<iq type='get' id='v' to='{R}/carol'>{}</iq>", card("")));
    let response =
        format!("<iq to='{B}' from='{R}/carol' type='result' id='v'>{}</iq>", card("<FN>Carol</FN>"));
    scenario.assert_received(B, &[&response]);
    scenario.assert_received(C, &[]);
}

/// Each client gets the message, and the account's archive stores it once.
#[test]
fn a_private_message_is_archived_once() {
    let mut scenario = stentor_scenarios::Scenario::archiving();
    let others = ["carol@a.example/y", "carol@a.example/z"];
    scenario.come_online(&[A, C, others[0], others[1]]);
    for (client, nick) in [(A, "ann"), (C, "carol"), (others[0], "carol"), (others[1], "carol")] {
        scenario.sends(client, &join(nick));
        super::configures(&mut scenario, A, &[]);
    }
    scenario.clear();
    scenario.sends(A, &format!("<message type='chat' id='w' to='{R}/carol'><body>psst</body></message>"));
    for client in [C, others[0], others[1]] {
        let got = scenario.take(client);
        assert_eq!(got.iter().filter(|got| got.contains("<body>psst<")).count(), 1, "{client}: {got:#?}");
    }
    scenario.advance_time(60);
    let log = scenario.log("carol@a.example");
    assert_eq!(log.iter().filter(|entry| entry.contains("archive='1'")).count(), 1, "{log:#?}");
}

/// An invitation that is sent directly, and not through the room (XEP-0249), is also stored for an offline user.
#[test]
fn direct_invitation_is_stored_for_offline_user() {
    let mut scenario = room(&[], &[]);
    scenario.closes(B);
    let x = format!("<x xmlns='jabber:x:conference' jid='{R}' reason='come'/>");
    scenario.sends(A, &format!("<message to='bob@b.example'>{x}</message>"));
    scenario.connects(B);
    scenario.sends(B, "<presence/>");
    let got = scenario.take(B).concat();
    assert!(got.contains(&x), "{got}");
}

/// A client responds to several requests that had the same id at their senders. Each response must reach the right
/// sender.
#[test]
fn responses_with_equal_ids_reach_their_requesters() {
    let mut scenario = room(&[], &[(B, "bob"), (C, "carol")]);
    let version = "<query xmlns='jabber:iq:version'/>";
    let version_request =
        |client: &str| (client.to_owned(), format!("<iq type='get' id='v' to='{R}/carol'>{version}</iq>"));
    for (client, request) in [A, B, A, B].map(version_request) {
        scenario.sends(&client, &request);
    }
    let requests = scenario.take(C);
    let ids: Vec<&str> =
        requests.iter().filter_map(|got| got.split(" id='").nth(1)?.split('\'').next()).collect();
    assert_eq!(ids.len(), 4);
    for (id, nick) in ids.iter().zip(["ann", "bob", "ann", "bob"]).rev() {
        scenario.sends(C, &format!("<iq type='result' id='{id}' to='{R}/{nick}'/>"));
        let client = if nick == "ann" { A } else { B };
        scenario.assert_received(client, &["<iq …/carol' type='result' id='v'/>"]);
    }
}

/// XEP-0452: a member who is mentioned and is not in the room gets the message.
#[test]
fn absent_member_receives_mention() {
    let mut scenario = room(&[], &[(B, "bob")]);
    let items = "<item affiliation='member' nick='carol' jid='carol@a.example'/>\
                 <item affiliation='member' jid='bob@b.example'/>";
    super::administers(&mut scenario, A, "set", items);
    scenario.clear();
    let mention =
        |uri: &str| format!("<reference xmlns='urn:xmpp:reference:0' type='mention' uri='xmpp:{uri}'/>");
    let mut mentions = |uri: &str| {
        let body = format!("<body>look</body>{}", mention(uri));
        scenario.sends(A, &format!("<message type='groupchat' id='m' to='{R}'>{body}</message>"));
        scenario.take(B);
        scenario.take(C).concat()
    };
    for uri in ["carol@a.example", "coven@rooms.a.example/carol"] {
        let got = mentions(uri);
        let forwarded = "<mentions xmlns='urn:xmpp:mmn:0'><forwarded xmlns='urn:xmpp:forward:0'>";
        assert!(got.contains(forwarded) && got.contains("<body>look<"), "{uri}: {got}");
    }
    assert_eq!(mentions("bob@b.example"), "");
    super::configures(&mut scenario, A, &[("forwardmentions", "0")]);
    scenario
        .sends(A, &format!("<message type='groupchat' to='{R}'>{}</message>", mention("carol@a.example")));
    scenario.assert_received(C, &[]);
}

#[test]
fn sender_learns_that_another_server_has_refused_a_private_message() {
    let mut scenario = stentor_scenarios::Scenario::federated(&[A]);
    scenario.sends(A, &join("ann"));
    super::configures(&mut scenario, A, &[]);
    let from = "from='romeo@there.example/x'";
    scenario.arrives(&join("romeo").replace("<presence ", &format!("<presence {from} ")));
    scenario.reaches_if_asked("there.example");
    scenario.sends(A, &format!("<message type='chat' id='w' to='{R}/romeo'><body>psst</body></message>"));
    scenario.clear();
    let error =
        "<error type='modify'><policy-violation xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error>";
    for (id, errors) in [("other", 0), ("w", 1), ("w", 0)] {
        scenario.arrives(&format!("<message type='error' id='{id}' {from} to='{R}/ann'>{error}</message>"));
        scenario
            .assert_received(A, &["<message …/romeo' type='error' id='w'>…<policy-violation …"][..errors]);
    }
}
