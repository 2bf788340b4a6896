//! Stream headers (RFC 6120 4.7, 4.8). Section numbers without a specification are those of RFC 6120.

use std::fmt::Write;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use stentor_xml::{RawElement, escape_attribute};
use stentor_xmpp::{BareJid, Jid, StreamCondition, StreamError};

use crate::framing::StreamFraming;
use crate::limits::{LANG_BYTES_MAX, STREAM_ID_BYTES};

/// A client's stream header.
#[derive(Debug)]
pub(crate) struct ClientStreamHeader {
    /// The requested host.
    pub(crate) to: Jid,
    /// The account that the client claims. It must later be the authenticated one.
    pub(crate) from: Option<BareJid>,
    /// The language of its stanzas (4.7.4).
    pub(crate) lang: Option<Box<str>>,
    /// True if the client supports XMPP 1.0 or later (4.7.5).
    pub(crate) has_version: bool,
}

impl ClientStreamHeader {
    /// Reads a stream's root.
    pub(crate) fn parse(root: &RawElement<'_>, framing: StreamFraming) -> Result<Self, StreamError> {
        framing.check_root(root)?;
        // 4.7.2 requires every client to name the host, but has no error for those that do not. This one is the
        // closest.
        let to = root.attribute("to").and_then(|to| Jid::parse(&to).ok());
        let to = to.ok_or_else(|| {
            StreamError::new(StreamCondition::ImproperAddressing)
                .with_text("The 'to' of a stream header must be a domain.")
        })?;
        let from = root.attribute("from").and_then(|from| Jid::parse(&from).ok()).map(|from| from.to_bare());
        Ok(Self {
            to,
            // Perl's Net::XMPP puts the name of its machine here, which is no account.
            from: from.filter(|from| from.local().is_some()),
            lang: root.lang().filter(|lang| is_lang(lang)).map(|lang| lang.as_ref().into()),
            has_version: root.attribute("version").is_some_and(|version| is_1_0_or_later(&version)),
        })
    }
}

/// True if the text has the form of a language tag (BCP 47).
fn is_lang(text: &str) -> bool {
    (1..=LANG_BYTES_MAX).contains(&text.len())
        && text
            .split('-')
            .all(|part| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_alphanumeric()))
}

/// 4.7.5: two numbers with a dot between them, where leading zeros are ignored. A missing version counts as 0.9. A
/// later version than 1.0 gets 1.0 in the response.
fn is_1_0_or_later(version: &str) -> bool {
    let is_number = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    version.split_once('.').is_some_and(|(major, minor)| {
        is_number(major) && is_number(minor) && major.bytes().any(|digit| digit != b'0')
    })
}

/// The attributes of the server's stream header. It responds to the client's header, or precedes an error (4.9.1.2).
pub(crate) fn attributes(from: Option<&str>, to: Option<&BareJid>, id: [u8; STREAM_ID_BYTES]) -> String {
    let mut out = format!(" id='{}'", URL_SAFE_NO_PAD.encode(id));
    for (name, value) in [("from", from), ("to", to.map(BareJid::as_str))] {
        if let Some(value) = value {
            let _ = write!(out, " {name}='");
            escape_attribute(value, &mut out);
            out.push('\'');
        }
    }
    // 4.7.4: this server writes its own texts in English, whatever the client's language is.
    out.push_str(" version='1.0' xml:lang='en'");
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_1_0_or_later_is_recognized() {
        for (version, expected) in [
            ("1.0", true),
            ("1.1", true),
            ("01.00", true),
            ("2.0", true),
            ("12.34", true),
            ("99999999999999999999.0", true),
            ("0.9", false),
            ("00.1", false),
            ("1", false),
            ("1.", false),
            (".1", false),
            ("", false),
            ("1.0.0", false),
            ("-1.0", false),
            ("one.zero", false),
        ] {
            assert_eq!(is_1_0_or_later(version), expected, "{version}");
        }
    }

    #[test]
    fn only_well_formed_language_tags_are_accepted() {
        for (lang, expected) in [
            ("en", true),
            ("de-CH-1996", true),
            ("", false),
            ("-", false),
            ("en-", false),
            ("e n", false),
            ("en'", false),
            ("x-abcdefgh-abcdefgh-abcdefgh-abcdefgh", false),
        ] {
            assert_eq!(is_lang(lang), expected, "{lang}");
        }
    }
}
