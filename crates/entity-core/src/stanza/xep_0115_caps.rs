//! XEP-0115 Entity Capabilities, version 1.6.0: the hash of a service discovery response, for the capabilities of the
//! server and of clients. Not here: the legacy format.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use sha1::{Digest, Sha1};
use std::collections::BTreeSet;

use stentor_xml::ElementBuilder;
use stentor_xmpp::ns;

/// The content of an entity's service discovery.
#[derive(Debug, Default)]
pub struct DiscoInfo<'a> {
    /// Its identities.
    pub identities: Vec<DiscoIdentity<'a>>,
    /// The namespaces of its features.
    pub features: BTreeSet<&'a str>,
    /// Its forms of extended information.
    pub forms: Vec<DiscoForm<'a>>,
}

/// An identity (XEP-0030 3.1). The order of the fields is the sort order.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct DiscoIdentity<'a> {
    /// The category, such as `server`.
    pub category: &'a str,
    /// The type within the category.
    pub kind: &'a str,
    /// The language of the name. It may be empty.
    pub lang: &'a str,
    /// The name. It may be empty.
    pub name: &'a str,
}

/// A form of extended information (XEP-0128).
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct DiscoForm<'a> {
    /// The value of `FORM_TYPE`.
    pub form_type: &'a str,
    /// Fields without `FORM_TYPE`: names and values.
    pub fields: Vec<(&'a str, Vec<&'a str>)>,
}

/// The verification string (5.1).
pub fn verification_string(mut info: DiscoInfo<'_>) -> String {
    let mut hash = Sha1::new();
    let mut add = |text: &str| {
        hash.update(text);
        hash.update("<");
    };
    info.identities.sort();
    for DiscoIdentity { category, kind, lang, name } in info.identities {
        add(&format!("{category}/{kind}/{lang}/{name}"));
    }
    for feature in info.features {
        add(feature);
    }
    info.forms.sort();
    for mut form in info.forms {
        add(form.form_type);
        form.fields.sort();
        for (name, mut values) in form.fields {
            add(name);
            values.sort_unstable();
            for value in values {
                add(value);
            }
        }
    }
    STANDARD.encode(hash.finalize())
}

/// Adds features to a service discovery response (XEP-0030 3.1).
pub fn with_features(to: ElementBuilder, all: impl IntoIterator<Item: AsRef<str>>) -> ElementBuilder {
    all.into_iter().fold(to, |to, feature| to.open("feature", ns::DISCO_INFO).attr("var", feature).close())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn identity<'a>(lang: &'a str, name: &'a str) -> DiscoIdentity<'a> {
        DiscoIdentity { category: "client", kind: "pc", lang, name }
    }

    /// 5.2 and 5.3: the examples of the specification. Their elements are not sorted.
    #[test]
    fn hashes_match_the_specification() {
        let features = [
            "http://jabber.org/protocol/muc",
            "http://jabber.org/protocol/disco#info",
            "http://jabber.org/protocol/disco#items",
            "http://jabber.org/protocol/caps",
        ];
        let features: BTreeSet<&str> = features.into_iter().collect();
        let identities = vec![identity("", "Exodus 0.9.1")];
        let simple = DiscoInfo { identities, features: features.clone(), forms: Vec::new() };
        assert_eq!(verification_string(simple), "QgayPKawpkPSDYmwT/WM94uAlu0=");

        let fields = vec![
            ("software", vec!["Psi"]),
            ("ip_version", vec!["ipv6", "ipv4"]),
            ("os_version", vec!["10.5.1"]),
            ("os", vec!["Mac"]),
            ("software_version", vec!["0.11"]),
        ];
        let forms = vec![DiscoForm { form_type: "urn:xmpp:dataforms:softwareinfo", fields }];
        let identities = vec![identity("en", "Psi 0.11"), identity("el", "Ψ 0.11")];
        let complex = DiscoInfo { identities, features, forms };
        assert_eq!(verification_string(complex), "q07IKJEyjvHSyhy//CH0CxmKi8w=");
    }
}
