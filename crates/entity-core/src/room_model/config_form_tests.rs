//! Tests that every field of the form can be read, written and stored.

use super::*;
use stentor_xml::ElementBuilder;

fn submitted(fields: &[(&str, &[&str])]) -> SubmittedForm {
    let mut form = ElementBuilder::new("query", "q").open("x", "jabber:x:data").attr("type", "submit");
    for (var, values) in fields {
        form = form.open("field", "jabber:x:data").attr("var", var);
        form =
            values.iter().fold(form, |form, v| form.open("value", "jabber:x:data").text(v).close()).close();
    }
    SubmittedForm::find_in(form.build().root()).expect("a form")
}

/// Changes each field, stores the configuration, and reads it back.
#[test]
fn every_field_is_stored() {
    let before = RoomConfig::default();
    for field in before.fields() {
        let old = field.values.first().cloned().unwrap_or_default();
        let new = match field.kind {
            "boolean" => u8::from(old == "0").to_string(),
            "text-single" if old.parse::<usize>().is_ok() => "7".to_owned(),
            "text-single" | "text-private" => "other".to_owned(),
            _ => field.options.iter().map(|(value, _)| (*value).to_owned()).find(|v| *v != old).expect("one"),
        };
        let form = submitted(&[(field.name, &[&new]), ("muc#roomconfig_roomsecret", &["secret"])]);
        let changed = before.with_form(&form).expect(field.name);
        let stored: RoomConfig = serde_json::from_str(&serde_json::json!(changed).to_string()).expect("JSON");
        let read = stored.fields().into_iter().find(|other| other.name == field.name).expect(field.name);
        assert_eq!(read.values, [new], "{}", field.name);
        assert_ne!(read.values, field.values, "{}", field.name);
    }
}

#[test]
fn invalid_values_are_rejected() {
    let check = |var: &str, values: &[&str]| {
        let outcome = RoomConfig::default().with_form(&submitted(&[(var, values)]));
        let error = outcome.expect_err(var);
        assert!(
            error.condition == StanzaCondition::NotAcceptable && error.text.is_some(),
            "{var}: {values:?}"
        );
    };
    check("muc#roomconfig_passwordprotectedroom", &["1"]);
    check("muc#roomconfig_membersonly", &["maybe"]);
    check("muc#roomconfig_maxusers", &["0"]);
    check("muc#maxhistoryfetch", &["201"]);
    check("muc#roomconfig_whois", &["nobody"]);
    check("muc#roomconfig_allowpm", &[]);
    check("muc#roomconfig_presencebroadcast", &["king"]);
    check("muc#roomconfig_roomname", &["x".repeat(TEXT_MAX + 1).as_str()]);
}

#[test]
fn limits_count_characters_and_are_named() {
    let described = |count| {
        RoomConfig::default().with_form(&submitted(&[("muc#roomconfig_roomdesc", &[&"ж".repeat(count)])]))
    };
    assert!(described(TEXT_MAX).is_ok());
    let text = described(TEXT_MAX + 1).unwrap_err().text;
    assert_eq!(text.as_deref(), Some("The field \"Description\" accepts at most 1024 characters."));
}

#[test]
fn password_alone_protects_the_room() {
    let secret = ("muc#roomconfig_roomsecret", &["x"][..]);
    let password =
        |fields: &[_]| RoomConfig::default().with_form(&submitted(fields)).unwrap().password().is_some();
    assert!(password(&[secret]));
    assert!(!password(&[secret, ("muc#roomconfig_passwordprotectedroom", &["0"])]));
}

#[test]
fn own_field_is_set_only_by_its_namespaced_name() {
    let shown_max = |name| RoomConfig::default().with_form(&submitted(&[(name, &["7"])])).unwrap().shown_max;
    assert_eq!(shown_max("{urn:stentor:room-config:0}presencemax"), 7);
    assert_eq!(shown_max("muc#roomconfig_presencemax"), RoomConfig::default().shown_max);
}
