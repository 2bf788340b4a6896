//! The person's actions before the export and the erasure.

use serde_json::json;

use super::{ApiFixture, JULIET, ROMEO};
use stentor_testkit::checked::{wait_for, web};
use stentor_testkit::client::{TestClient, send_iq};

pub(super) const PERSON: &str = "zqxuser@example.org";
pub(super) const TICKET: &str = "ticket@rooms.example.org";
pub(super) const LEFT_ROOM: &str = "left@rooms.example.org";
pub(super) const UNARCHIVED_ROOM: &str = "unarchived@rooms.example.org";
const OWN_ROOM: &str = "own@rooms.example.org";
const SHARED_ROOM: &str = "shared@rooms.example.org";
const PASSED_ROOM: &str = "passed@rooms.example.org";
const SILENT_ROOM: &str = "silent@rooms.example.org";
const NURSE: &str = "nurse@example.org";
/// Logs in only after the erasure.
pub(super) const AWAY: &str = "away@example.org";
/// Messages that the person writes in a row.
pub(super) const LONG_LOG: usize = 250;
const PUBSUB: &str = "pubsub.example.org";
const MUC: &str = "http://jabber.org/protocol/muc";

struct Story<'a> {
    api: &'a ApiFixture,
    person: TestClient,
    romeo: TestClient,
    nurse: TestClient,
}

/// Plays the story. Returns the path from which the person's file is downloaded.
pub(super) fn play(api: &ApiFixture) -> String {
    for jid in [PERSON, ROMEO, NURSE, AWAY, JULIET] {
        api.server.ensure_account(jid);
    }
    api.call("profile.change", json!({ "jid": PERSON, "name": "zqxName" }));
    api.call("user.befriend", json!({ "jid": PERSON, "contact": ROMEO }));
    api.run(&format!("group create staff@example.org {PERSON} {ROMEO} {AWAY} --room"));
    let [person, romeo, nurse] = [PERSON, ROMEO, NURSE].map(|jid| api.online(jid));
    let mut story = Story { api, person, romeo, nurse };
    story.direct_chats();
    let download = story.ticket();
    story.left_room();
    story.shared_nickname();
    story.later_holder();
    story.other_rooms();
    story.account_data();
    story.nodes();
    story.reports();
    for jid in [ROMEO, NURSE, AWAY] {
        api.call("chat.list", json!({ "jid": jid }));
    }
    download
}

pub(super) fn join(client: &mut TestClient, room: &str, nick: &str) {
    client.send(&format!("<presence to='{room}/{nick}'><x xmlns='{MUC}'/></presence>"));
    client.read_until(&format!("from='{room}/{nick}'"));
}

fn leave(client: &mut TestClient, occupant: &str) {
    client.send(&format!("<presence to='{occupant}' type='unavailable'/>"));
    client.read_until("type='unavailable'");
}

fn chat(client: &mut TestClient, to: &str, id: &str, content: &str) {
    client.send(&format!("<message to='{to}' type='chat' id='{id}'>{content}</message>"));
    client.sync();
}

/// Sends a message to a room, and waits until it has come back.
fn write(client: &mut TestClient, room: &str, id: &str, content: &str) {
    client.send(&format!("<message to='{room}' type='groupchat' id='{id}'>{content}</message>"));
    client.read_until(&format!("id='{id}'"));
}

fn invite(client: &mut TestClient, room: &str, to: &str, reason: &str) {
    let invite = format!("<invite to='{to}'><reason>{reason}</reason></invite>");
    client.send(&format!("<message to='{room}'><x xmlns='{MUC}#user'>{invite}</x></message>"));
    client.sync();
}

#[track_caller]
fn set(client: &mut TestClient, to: &str, payload: &str) {
    let response = send_iq(client, to, "set", payload);
    assert!(response.contains("type='result'"), "{payload}: {response}");
}

#[track_caller]
fn publish(client: &mut TestClient, to: &str, node: &str, id: &str, payload: &str) {
    let publish = format!("<publish node='{node}'><item id='{id}'>{payload}</item></publish>");
    set(client, to, &format!("<pubsub xmlns='http://jabber.org/protocol/pubsub'>{publish}</pubsub>"));
}

#[track_caller]
fn report(client: &mut TestClient, address: &str, text: &str, archive_id: Option<&str>) {
    let message =
        archive_id.map(|id| format!("<stanza-id xmlns='urn:xmpp:sid:0' id='{id}'/>")).unwrap_or_default();
    let report = format!(
        "<report xmlns='urn:xmpp:reporting:1' reason='urn:xmpp:reporting:spam'>{message}<text>{text}</text></report>"
    );
    set(
        client,
        "",
        &format!("<block xmlns='urn:xmpp:blocking'><item jid='{address}'>{report}</item></block>"),
    );
}

fn mention(jid: &str) -> String {
    format!("<reference xmlns='urn:xmpp:reference:0' type='mention' uri='xmpp:{jid}'/>")
}

fn correction(id: &str) -> String {
    format!("<replace xmlns='urn:xmpp:message-correct:0' id='{id}'/>")
}

impl Story<'_> {
    /// Creates a room that Romeo owns.
    fn create_room(&self, room: &str, settings: &str) {
        self.api.call("room.create", json!({ "room": room, "owner": ROMEO }));
        self.api.run(&format!("room change {room} {settings}"));
    }

    /// The archive id of a room's last message.
    fn last_id(&self, room: &str) -> String {
        self.api.call("room.history", json!({ "room": room }))["entries"][0]["id"]
            .as_str()
            .unwrap()
            .to_owned()
    }

    fn direct_chats(&mut self) {
        chat(&mut self.person, ROMEO, "d1", "<body>zqxdirect</body>");
        chat(&mut self.person, ROMEO, "d2", &format!("<body>zqxcorrected</body>{}", correction("d1")));
        self.romeo.read_until("zqxcorrected");
        chat(&mut self.romeo, PERSON, "d3", "<body>an answer</body>");
        self.api.call("chat.mute", json!({ "jid": ROMEO, "with": PERSON }));
        chat(&mut self.nurse, ROMEO, "d4", "<body>nurse to romeo</body>");
        chat(&mut self.person, AWAY, "d5", "<body>zqxoffline</body>");
        chat(
            &mut self.person,
            AWAY,
            "d6",
            "<body>zqxunarchived</body><no-permanent-store xmlns='urn:xmpp:hints'/>",
        );
        self.person.send(&format!("<presence to='{JULIET}' type='subscribe'/>"));
        self.nurse.send(&format!("<presence to='{PERSON}' type='subscribe'/>"));
        // Only the nurse keeps a copy of this chat.
        chat(&mut self.person, NURSE, "d7", "<body>zqxforgotten</body>");
        self.nurse.read_until("zqxforgotten");
        self.api.call("chat.delete", json!({ "jid": PERSON, "with": NURSE }));
    }

    /// A room of subscribers. Returns the path of the file, whose message the person retracts.
    fn ticket(&mut self) -> String {
        self.create_room(TICKET, "membersonly=1 whois=anyone");
        for jid in [PERSON, AWAY] {
            self.api
                .call("room.affiliate", json!({ "room": TICKET, "person": jid, "affiliation": "member" }));
        }
        for jid in [PERSON, ROMEO, AWAY] {
            self.api.call("room.subscribe", json!({ "room": TICKET, "jid": jid }));
        }
        write(&mut self.person, TICKET, "t1", "<body>zqxticket</body>");
        write(&mut self.person, TICKET, "t2", &format!("<body>zqxedited</body>{}", correction("t1")));
        write(&mut self.romeo, TICKET, "r1", "<body>romeo in the ticket</body>");
        write(&mut self.romeo, TICKET, "r2", &format!("<body>a question</body>{}", mention(PERSON)));
        let id = self.last_id(TICKET);
        write(
            &mut self.person,
            TICKET,
            "t4",
            &format!("<body>zqxreply</body><reply xmlns='urn:xmpp:reply:0' id='{id}'/>"),
        );
        let reaction = format!(
            "<reactions xmlns='urn:xmpp:reactions:0' id='{id}'><reaction>zqxreaction</reaction></reactions>"
        );
        write(&mut self.person, TICKET, "t5", &reaction);

        let (upload, download) = web::slot(&mut self.person, "zqxfile.txt", "zqxcontent".len());
        assert_eq!(web::status(&web::exchange(&self.api.server, &web::put(&upload, "zqxcontent"))), "201");
        write(&mut self.person, TICKET, "t6", &format!("<body>https://example.org{download}</body>"));
        let retract = format!("<retract xmlns='urn:xmpp:message-retract:1' id='{}'/>", self.last_id(TICKET));
        write(&mut self.person, TICKET, "t7", &format!("<body>zqxretraction</body>{retract}"));
        download
    }

    /// A room that hides addresses. The person leaves it, and has no affiliation there.
    fn left_room(&mut self) {
        self.create_room(LEFT_ROOM, "changesubject=1");
        self.api
            .call("room.affiliate", json!({ "room": LEFT_ROOM, "person": NURSE, "affiliation": "member" }));
        join(&mut self.romeo, LEFT_ROOM, "romeo");
        join(&mut self.person, LEFT_ROOM, "zqxnick");
        write(&mut self.person, LEFT_ROOM, "l1", "<body>zqxleft</body>");
        // An export and an erasure need several batches for these.
        for number in 0..LONG_LOG {
            let message =
                format!("<message to='{LEFT_ROOM}' type='groupchat'><body>zqxmany {number}</body></message>");
            self.person.send(&message);
        }
        write(&mut self.person, LEFT_ROOM, "l2", &format!("<body>zqxmention</body>{}", mention(NURSE)));
        write(&mut self.person, LEFT_ROOM, "l3", "<subject>zqxsubject</subject>");
        invite(&mut self.person, LEFT_ROOM, AWAY, "zqxinvitation");
        let romeo = format!("{LEFT_ROOM}/romeo");
        let person = format!("{LEFT_ROOM}/zqxnick");
        chat(&mut self.person, &romeo, "l4", "<body>zqxprivate</body>");
        self.romeo.read_until("zqxprivate");
        self.romeo.send(&format!("<message to='{person}' type='chat'><body>zqxunanswered</body></message>"));
        self.person.read_until("zqxunanswered");
        leave(&mut self.person, &person);
    }

    /// The nurse has the person's nickname next, so Romeo's private chat with it has two authors.
    fn shared_nickname(&mut self) {
        self.create_room(SHARED_ROOM, "whois=moderators");
        join(&mut self.romeo, SHARED_ROOM, "romeo");
        for (client, text) in [(&mut self.person, "zqxshared"), (&mut self.nurse, "nurse in private")] {
            join(client, SHARED_ROOM, "guest");
            write(client, SHARED_ROOM, "s1", "<body>hello</body>");
            chat(client, &format!("{SHARED_ROOM}/romeo"), "s2", &format!("<body>{text}</body>"));
            self.romeo.read_until(text);
            leave(client, &format!("{SHARED_ROOM}/guest"));
        }
    }

    /// The nurse takes the person's nickname, and does not answer what Romeo then writes to it.
    fn later_holder(&mut self) {
        self.create_room(PASSED_ROOM, "whois=moderators");
        let guest = format!("{PASSED_ROOM}/guest");
        join(&mut self.romeo, PASSED_ROOM, "romeo");
        join(&mut self.person, PASSED_ROOM, "guest");
        chat(&mut self.romeo, &guest, "h1", "<body>to zqxholder</body>");
        self.person.read_until("zqxholder");
        write(&mut self.person, PASSED_ROOM, "h2", "<body>goodbye</body>");
        leave(&mut self.person, &guest);
        join(&mut self.nurse, PASSED_ROOM, "guest");
        chat(&mut self.romeo, &guest, "h3", "<body>to the later holder</body>");
        self.nurse.read_until("later holder");
        write(&mut self.nurse, PASSED_ROOM, "h4", "<body>hello</body>");
    }

    fn other_rooms(&mut self) {
        self.create_room(UNARCHIVED_ROOM, "enablearchiving=0");
        join(&mut self.person, UNARCHIVED_ROOM, "zqxnick");
        write(&mut self.person, UNARCHIVED_ROOM, "u1", "<body>zqxhistory</body>");

        self.api.call("room.create", json!({ "room": OWN_ROOM, "owner": PERSON }));
        join(&mut self.person, OWN_ROOM, "zqxnick");
        join(&mut self.romeo, OWN_ROOM, "romeo");
        write(&mut self.romeo, OWN_ROOM, "o1", "<body>an insult</body>");
        let id = self.last_id(OWN_ROOM);
        let retract = "<retract xmlns='urn:xmpp:message-retract:1'/><reason>zqxmoderation</reason>";
        set(
            &mut self.person,
            OWN_ROOM,
            &format!("<moderate xmlns='urn:xmpp:message-moderate:1' id='{id}'>{retract}</moderate>"),
        );

        self.create_room(SILENT_ROOM, "whois=moderators");
        join(&mut self.person, SILENT_ROOM, "zqxsilent");
        invite(&mut self.person, SILENT_ROOM, JULIET, "come");
        let rooms = [TICKET, LEFT_ROOM, UNARCHIVED_ROOM, OWN_ROOM, SHARED_ROOM, PASSED_ROOM, SILENT_ROOM];
        wait_for("the rooms are listed", || {
            let list = self.api.call("room.list", json!({})).to_string();
            rooms.iter().all(|room| list.contains(room))
        });
    }

    fn account_data(&mut self) {
        let bookmark = "<conference xmlns='urn:xmpp:bookmarks:1' name='zqxbookmark'/>";
        publish(&mut self.person, "", "urn:xmpp:bookmarks:1", LEFT_ROOM, bookmark);
        publish(
            &mut self.person,
            "",
            "urn:example:status",
            "current",
            "<status xmlns='urn:example:status'>zqxpep</status>",
        );
        set(
            &mut self.person,
            "",
            "<block xmlns='urn:xmpp:blocking'><item jid='zqxblocked@example.net'/></block>",
        );
        let form =
            "<x xmlns='jabber:x:data' type='submit'><field var='secret'><value>zqxtoken</value></field></x>";
        set(
            &mut self.person,
            "",
            &format!("<enable xmlns='urn:xmpp:push:0' jid='push.example' node='phone'>{form}</enable>"),
        );
    }

    fn nodes(&mut self) {
        self.api.run(&format!("node create {PERSON} diary"));
        publish(&mut self.person, PUBSUB, "diary", "a", "<entry xmlns='urn:example'>zqxownitem</entry>");
        self.api.run(&format!("node create {ROMEO} board publish_model=open"));
        self.api.run(&format!("node subscribe {PERSON} board"));
        publish(&mut self.person, PUBSUB, "board", "a", "<entry xmlns='urn:example'>zqxitem</entry>");

        // The node keeps only Romeo's item. The others wait for an account and for a device.
        let subscribers = format!("--subscriber {AWAY} --subscriber {JULIET}/van");
        self.api.run(&format!(
            "node set depot max_items=1 --publisher {PERSON} --publisher {ROMEO} {subscribers}"
        ));
        publish(&mut self.person, PUBSUB, "depot", "a", "<entry xmlns='urn:example'>zqxposition</entry>");
        publish(&mut self.romeo, PUBSUB, "depot", "b", "<entry xmlns='urn:example'>at the depot</entry>");
        // A backend publishes for the person, who then loses the right to.
        self.api.run(&format!("node set log --publisher {PERSON} --subscriber {AWAY}"));
        let xml = "<entry xmlns='urn:example'>zqxsubmitted</entry>";
        self.api.call("node.publish", json!({ "from": PERSON, "node": "log", "xml": xml }));
        self.api.run(&format!("node set log --remove {PERSON}"));
    }

    fn reports(&mut self) {
        report(&mut self.person, "tybalt@example.net", "zqxreport", None);
        let direct = self.api.call("archive.search", json!({ "jid": NURSE, "text": "zqxforgotten" }));
        report(&mut self.nurse, PERSON, "rude", direct["entries"][0]["id"].as_str());
        let in_room = self.api.call("room.history", json!({ "room": LEFT_ROOM, "text": "zqxleft" }));
        report(
            &mut self.nurse,
            &format!("{LEFT_ROOM}/zqxnick"),
            "rude",
            in_room["entries"][0]["id"].as_str(),
        );
    }
}
