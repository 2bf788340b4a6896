//! XEP-0492 Chat notification settings, version 0.2.0: the chats of which a person wants notifications. Clients store
//! this in the bookmark of a chat (XEP-0402). It decides which messages wake a phone, or count as missed. Not here: settings for single
//! clients (2.3).

use icu_normalizer::ComposingNormalizerBorrowed;
use stentor_xml::{Element, ElementRef};
use stentor_xmpp::{BareJid, Jid, MessageType, Stanza, ns};

/// The settings' namespace, and that of version 0.1, which Monal and Movim write. The newer one wins.
const SETTINGS_NAMESPACES: [&str; 2] =
    ["urn:xmpp:notification-settings:1", "urn:xmpp:notification-settings:0"];

/// How well a setting fits phones, since those are woken. The best one applies (3).
fn match_rank(setting: &ElementRef<'_>) -> Option<u8> {
    // In version 0.1, `<advanced/>` stands beside the settings, and one attribute names the kind of client.
    if setting.name() == "advanced" {
        return None;
    }
    if let Some(client_type) = setting.attribute("client-type") {
        return ["mobile", "phone"].contains(&client_type).then_some(2);
    }
    match (setting.attribute("identity-category"), setting.attribute("identity-type")) {
        (Some("client"), Some("phone")) => Some(2),
        (Some("client"), None) => Some(1),
        (None, None) => Some(0),
        _ => None,
    }
}

/// True if the owner of a bookmark wants no notification of this message. Without a setting, there are always
/// notifications (3). The defaults for public rooms do not apply, since this module cannot tell whether a room is
/// public. A message whose stanza is not known any more may have been a mention. `nicknames` are those that the account
/// has in the room now. The bookmark can have another one, or none.
pub(super) fn is_muted(
    own: &BareJid,
    bookmark: &Element,
    nicknames: &[&str],
    stanza: Option<&Stanza>,
) -> bool {
    let extensions = bookmark.child("extensions", ns::BOOKMARKS);
    let notify = SETTINGS_NAMESPACES.into_iter().find_map(|namespace| extensions?.child("notify", namespace));
    let settings = notify.iter().flat_map(|notify| notify.children());
    let best =
        settings.filter_map(|setting| Some((match_rank(&setting)?, setting))).max_by_key(|(fits, _)| *fits);
    match best.map(|(_, setting)| setting.name()) {
        Some("never") => true,
        Some("on-mention") => {
            let nick = bookmark.child("nick", ns::BOOKMARKS).map(ElementRef::text);
            let is_mention = |stanza: &Stanza| {
                mentions(own, nick.as_deref(), stanza)
                    || nicknames.iter().copied().any(|nickname| mentions(own, Some(nickname), stanza))
            };
            stanza
                .is_some_and(|stanza| stanza.message_type() == MessageType::Groupchat && !is_mention(stanza))
        }
        _ => false,
    }
}

/// True if a message mentions the account or its nickname, by XEP-0372 or in its text.
pub(crate) fn mentions(own: &BareJid, nick: Option<&str>, stanza: &Stanza) -> bool {
    let name = nick.or(own.local()).unwrap_or_default();
    let is_own_address = |address: Jid| {
        let is_in_room = stanza.from().is_some_and(|from| from.bare() == address.bare());
        address.bare() == own.as_str() || (is_in_room && address.resource() == Some(name))
    };
    let references = stanza.children().filter(|child| child.is("reference", ns::REFERENCES));
    let mut addresses = references.filter_map(|child| {
        let reference = stanza.element(child);
        Jid::parse(reference.attribute("uri")?.strip_prefix("xmpp:")?).ok()
    });
    let text = stanza.child_text("body").unwrap_or_default();
    addresses.any(is_own_address) || contains_word(&composed_lowercase(&text), &composed_lowercase(name))
}

/// The text in lower case and in NFC, since a letter with an accent can be one character or two.
fn composed_lowercase(text: &str) -> String {
    ComposingNormalizerBorrowed::new_nfc().normalize(&text.to_lowercase()).into_owned()
}

/// True if `text` has `word`, and not only inside a longer word. Both are in lower case. Scripts without case need no
/// boundary, since many of them write no spaces, or attach particles to a name.
fn contains_word(text: &str, word: &str) -> bool {
    let is_word_part = |character: char| character.is_lowercase() || character.is_numeric();
    let is_whole_at = |start: usize| {
        let before = text.get(..start).unwrap_or_default();
        let after = text.get(start + word.len()..).unwrap_or_default();
        let is_joined_before = before.ends_with(is_word_part) && word.starts_with(is_word_part);
        let is_joined_after = word.ends_with(is_word_part) && after.starts_with(is_word_part);
        !is_joined_before && !is_joined_after
    };
    !word.is_empty() && text.match_indices(word).any(|(start, _)| is_whole_at(start))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_versions_of_the_settings_mute() {
        let own = BareJid::parse("juliet@a.example").unwrap();
        let notify = |version: u8, settings: &str| {
            format!("<notify xmlns='urn:xmpp:notification-settings:{version}'>{settings}</notify>")
        };
        for (extensions, expected) in [
            (notify(1, "<never/>"), true),
            (notify(0, "<never/>"), true),
            (notify(0, "<never/><advanced/>"), true),
            (notify(0, "<always client-type='mobile'/><never client-type='pc'/>"), false),
            (notify(0, "<never client-type='mobile'/><always/>"), true),
            (notify(0, "<never/>") + &notify(1, "<always/>"), false),
        ] {
            let xml = format!("<conference><extensions>{extensions}</extensions></conference>");
            let bookmark = Element::parse(&xml, ns::BOOKMARKS).unwrap();
            assert_eq!(is_muted(&own, &bookmark, &[], None), expected, "{extensions}");
        }
    }

    #[test]
    fn mention_is_a_whole_nickname_or_a_reference() {
        let own = BareJid::parse("juliet@a.example").unwrap();
        let reference = |to: &str| format!("<reference xmlns='urn:xmpp:reference:0' uri='xmpp:{to}'/>");
        for (nick, body, references, expected) in [
            ("Ann", "Ann: call me", String::new(), true),
            ("Ann", "I cannot, ask @ann's desk", String::new(), true),
            ("Ann", "I cannot find the door", String::new(), false),
            ("Ann", "Anna, Joann and ann2", String::new(), false),
            ("J\u{fc}rgen", "Ju\u{308}rgen, come", String::new(), true),
            ("Ju\u{308}rgen", "J\u{fc}rgen, come", String::new(), true),
            ("Rene", "Rene\u{301}, come", String::new(), false),
            ("Ян", "январь", String::new(), false),
            ("Ann", "请Ann来", String::new(), true),
            ("太郎", "太郎さん", String::new(), true),
            ("", "hello", String::new(), false),
            ("Ann", "look", reference("romeo@b.example"), false),
            ("Ann", "look", reference("romeo@b.example") + &reference("juliet@a.example"), true),
            ("Ann", "look", reference("crew@rooms.example/Ann"), true),
            ("Ann", "look", reference("other@rooms.example/Ann"), false),
        ] {
            let xml =
                format!("<message from='crew@rooms.example/Bob'><body>{body}</body>{references}</message>");
            assert_eq!(
                mentions(&own, Some(nick), &Stanza::parse(&xml).unwrap()),
                expected,
                "{nick} in {xml}"
            );
        }
    }
}
