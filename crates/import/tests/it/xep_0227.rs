//! Files of XEP-0227.

use crate::records::{pieces, pieces_by_kind};
use serde_json::Value;

#[test]
fn xep_0227_of_other_servers_is_read() {
    let main = "<?xml version='1.0'?><!-- a --><server-data xmlns='urn:xmpp:pie:0' \
        xmlns:xi='http://www.w3.org/2001/XInclude'><host jid='h'><xi:include href='h/a.xml'/>\
        <user name='b' password='b'><x xmlns='urn:other'/></user></host></server-data>";
    // The keys are those of SHA-256, under another name.
    let user = format!(
        "<user xmlns='urn:xmpp:pie:0' name='a'><scram-credentials xmlns='urn:xmpp:pie:0#scram' mechanism='SCRAM-SHA-1'>\
         <iter-count>4096</iter-count><salt>AA==</salt><stored-key>{0}=</stored-key><server-key>{0}=</server-key>\
         </scram-credentials><presence type='subscribe' from='c@h'/>\
         <vCard xmlns='vcard-temp'><FN><![CDATA[<A>]]>&amp;<!-- b --></FN><PHOTO><BINVAL>AAAA</BINVAL></PHOTO></vCard></user>",
        "A".repeat(43)
    );
    let (all, report) = pieces(&[("main.xml", main), ("h/a.xml", &user)], "").unwrap();
    assert_eq!(pieces_by_kind(&all, "a@h", "credentials")[0]["keys"]["SHA-256"]["iterations"], 4_096);
    assert_eq!(
        pieces_by_kind(&all, "a@h", "request")[0]["xml"],
        "<presence xmlns='jabber:client' type='subscribe' from='c@h'/>"
    );
    assert_eq!(
        pieces_by_kind(&all, "a@h", "card"),
        ["<vCard xmlns='vcard-temp'><FN>&lt;A&gt;&amp;</FN></vCard>"]
    );
    assert_eq!(pieces_by_kind(&all, "a@h", "item").len(), 2, "the picture becomes the avatar");
    assert_eq!(pieces_by_kind(&all, "b@h", "credentials")[0]["password"], Value::Null);
    assert_eq!(report.left_out.len(), 2, "{report:?}");
}

/// A file of XEP-0227 with these users of the host `h`.
fn users(xml: &str) -> String {
    format!("<server-data xmlns='urn:xmpp:pie:0'><host jid='h'>{xml}</host></server-data>")
}

#[test]
fn locked_accounts_of_xep_0227_stay_disabled() {
    let tigase = |status| format!("xmlns:t='tigase:xep-0227:user:0' t:status='{status}'");
    let open = ["active", "vip", "paid"].map(|status| (tigase(status), 0));
    let locked = ["banned", "disabled", "spam", "pending", "unheard-of"].map(|status| (tigase(status), 1));
    let prosody = "xmlns:p='http://prosody.im/protocol/extended-xep0227' p:disabled='true'".to_owned();
    for (attributes, disabled) in open.into_iter().chain(locked).chain([(prosody, 1)]) {
        let file = users(&format!("<user name='a' {attributes} mood='fine'/>"));
        let (all, report) = pieces(&[("a.xml", &file)], "").unwrap();
        assert_eq!(pieces_by_kind(&all, "a@h", "disabled").len(), disabled, "{attributes}");
        assert_eq!(Vec::from_iter(report.left_out.keys()), ["the attribute mood of an account is not read"]);
    }
}

#[test]
fn tigase_password_and_all_roots_of_an_included_file_are_read() {
    let password = "<plain-credentials xmlns='tigase:xep-0227:sasl:0#plain'><password>c2VjcmV0</password></plain-credentials>";
    let include = "<include xmlns='http://www.w3.org/2001/XInclude' href='a/pep.xml'/>";
    let nodes = "<pubsub xmlns='http://jabber.org/protocol/pubsub#owner'><configure node='keys'/></pubsub>\
                 <pubsub xmlns='http://jabber.org/protocol/pubsub'><items node='keys'><item id='1'><k xmlns='urn:k'/></item>\
                 </items></pubsub>\n";
    let main = users(&format!("<user name='a'>{password}{include}</user>"));
    let (all, report) = pieces(&[("a.xml", &main), ("a/pep.xml", nodes)], "").unwrap();
    assert_eq!(pieces_by_kind(&all, "a@h", "credentials")[0]["password"], "secret");
    assert_eq!(pieces_by_kind(&all, "a@h", "item").len(), 1);
    assert!(report.left_out.is_empty(), "{report:?}");
}

#[test]
fn include_is_also_resolved_from_root_folder() {
    let include = |path| format!("<include xmlns='http://www.w3.org/2001/XInclude' href='{path}'/>");
    let user = format!("<user xmlns='urn:xmpp:pie:0' name='a'>{}</user>", include("h/a/card.xml"));
    let files = [
        ("main.xml", &*users(&include("h/a.xml"))),
        ("h/a.xml", &user),
        ("h/a/card.xml", "<vCard xmlns='vcard-temp'/>"),
    ];
    assert_eq!(pieces_by_kind(&pieces(&files, "").unwrap().0, "a@h", "card").len(), 1);
}

#[test]
fn message_keeps_its_timestamp_or_is_reported() {
    for (stamp, at) in [
        ("2016-01-21T13:17:35Z", 1_453_382_255_000_u64),
        ("Thu Jan 21 14:17:35 CET 2016", 1_453_382_255_000),
        ("Thu Jan 21 05:17:35 PST 2016", 1_453_382_255_000),
        ("Thu Jan 21 14:17:35 IST 2016", 0),
        ("yesterday", 0),
    ] {
        let message = format!("<message><delay xmlns='urn:xmpp:delay' stamp='{stamp}'/></message>");
        let file = users(&format!("<user name='a'><offline-messages>{message}</offline-messages></user>"));
        let (all, report) = pieces(&[("a.xml", &file)], "").unwrap();
        assert_eq!(pieces_by_kind(&all, "a@h", "message")[0]["at"], at, "{stamp}");
        assert_eq!(report.changed.len(), usize::from(at == 0), "{stamp}");
    }
}

/// An entry of an archive in XEP-0227. All have the same time.
fn archive_result(id: &str, message: &str) -> String {
    format!(
        "<result xmlns='urn:xmpp:mam:2' id='{id}'><forwarded xmlns='urn:xmpp:forward:0'>\
         <delay xmlns='urn:xmpp:delay' stamp='2016-01-21T13:17:35Z'/>{message}</forwarded></result>"
    )
}

/// Reads an account with these offline messages and archive entries. Returns the records of its messages.
fn imported_messages(offline: &str, archive: &str) -> Vec<Value> {
    let file = users(&format!(
        "<user name='a'><offline-messages>{offline}</offline-messages>\
         <archive xmlns='urn:xmpp:pie:0#mam'>{archive}</archive></user>"
    ));
    let (all, _) = pieces(&[("a.xml", &file)], "").unwrap();
    pieces_by_kind(&all, "a@h", "message")
}

#[test]
fn payload_keeps_the_namespace_of_an_element_around_its_message() {
    let payload = "<forwarded xmlns='urn:xmpp:forward:0'/><user xmlns='urn:xmpp:pie:0'/>";
    let declared = format!("<message xmlns='jabber:client'>{payload}</message>");
    let archive = archive_result("1", &declared) + &archive_result("2", "<message><body>b</body></message>");
    let messages = imported_messages(&declared, &archive);
    let xml: Vec<&str> = messages.iter().map(|message| message["xml"].as_str().unwrap()).collect();
    let inherited = "<message xmlns='jabber:client'><body>b</body></message>";
    // The offline message has no time, so it comes last.
    assert_eq!(xml, [declared.as_str(), inherited, declared.as_str()]);
}

#[test]
fn offline_messages_with_the_same_time_keep_their_order_if_only_some_are_archived() {
    let ids = ["0", "1", "2", "3", "4", "5"];
    let offline = ids.map(|id| {
        format!(
            "<message><delay xmlns='urn:xmpp:delay' stamp='2016-01-21T13:17:35Z'/>\
             <stanza-id xmlns='urn:xmpp:sid:0' by='a@h' id='{id}'/></message>"
        )
    });
    let archive = ["1", "4"].map(|id| archive_result(id, "<message/>"));
    let messages = imported_messages(&offline.concat(), &archive.concat());
    let imported: Vec<&str> = messages.iter().map(|message| message["id"].as_str().unwrap()).collect();
    assert_eq!(imported, ids);
}
