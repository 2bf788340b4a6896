//! XEP-0441 Message Archive Management Preferences, version 0.2.0: the addresses whose messages an account archives.
//! They do not change delivery. A message that is not archived still waits for its recipient.

use crate::user::User;
use crate::user::feature::ProtocolFeature;
use crate::user::iq::{HandlerResponse, HandlerResult, IqRequest};
use serde::{Deserialize, Serialize};
use stentor_engine::{Effects, StoredRecord};
use stentor_entity_core::account_model::collection::STATE;
use stentor_entity_core::state::stored;
use stentor_entity_core::transfer::ImportResult;
use stentor_transfer::TransferRecord;
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{IqType, Jid, StanzaCondition, StanzaError, ns};

/// Its requests have the namespace of the archive, which passes them on.
pub(crate) const FEATURE: ProtocolFeature = ProtocolFeature {
    records: &[(PREFERENCES, |user, record| user.preferences = ArchivePreferences::recover(record))],
    on_removed: |user, _, _| user.preferences = None,
    ..ProtocolFeature::named("XEP-0441", "Message Archive Management Preferences", "0.2.0")
};

/// The name of their record, in the collection `state`.
pub(crate) const PREFERENCES: &str = "archive";
/// The maximum number of addresses in both lists together.
const ADDRESSES_MAX: usize = 1_000;

/// The archiving preferences of an account.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ArchivePreferences {
    v: u8,
    default: DefaultArchiveMode,
    always: Vec<Box<str>>,
    never: Vec<Box<str>>,
}

/// 2.1.1: the rule for addresses that are in neither list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum DefaultArchiveMode {
    Always,
    Never,
    Roster,
}

impl DefaultArchiveMode {
    const ALL: [(&'static str, Self); 3] =
        [("always", Self::Always), ("never", Self::Never), ("roster", Self::Roster)];
}

impl ArchivePreferences {
    /// The preferences of an account that has set none.
    const INITIAL: Self =
        Self { v: 1, default: DefaultArchiveMode::Always, always: Vec::new(), never: Vec::new() };

    /// Restores the record.
    fn recover(value: &[u8]) -> Option<Box<Self>> {
        stored::decode::<Self>(value).map(Box::new)
    }

    /// The preferences in a record, if it is this feature's.
    pub(crate) fn exported(record: &StoredRecord) -> Option<TransferRecord> {
        if &*record.key != PREFERENCES {
            return None;
        }
        let Self { default, always, never, .. } = *Self::recover(&record.value)?;
        let (name, _) = DefaultArchiveMode::ALL.into_iter().find(|(_, known)| *known == default)?;
        let [always, never] = [always, never].map(|list| list.into_iter().map(Into::into).collect());
        Some(TransferRecord::Preferences { default: name.to_owned(), always, never })
    }

    fn parse(payload: &Element) -> Option<Self> {
        let default = payload.attribute("default")?;
        let (_, default) = DefaultArchiveMode::ALL.into_iter().find(|(name, _)| *name == default)?;
        let list = |name| -> Option<Vec<Box<str>>> {
            let items = payload.child(name, ns::ARCHIVE).into_iter().flat_map(|list| list.children());
            let address = |text: String| Jid::parse(text.trim()).ok().map(|jid| jid.as_str().into());
            items.filter(|item| item.is("jid", ns::ARCHIVE)).map(|item| address(item.text())).collect()
        };
        Some(Self { v: 1, default, always: list("always")?, never: list("never")? })
    }

    fn to_element(&self) -> Element {
        let named = DefaultArchiveMode::ALL.into_iter().find(|(_, default)| *default == self.default);
        let mut prefs =
            ElementBuilder::new("prefs", ns::ARCHIVE).attr("default", named.map_or("", |(name, _)| name));
        for (name, addresses) in [("always", &self.always), ("never", &self.never)] {
            let list = prefs.open(name, ns::ARCHIVE);
            let item = |list: ElementBuilder, jid: &str| list.open("jid", ns::ARCHIVE).text(jid).close();
            prefs = addresses.iter().map(|jid| &**jid).fold(list, item).close();
        }
        prefs.build()
    }
}

/// 2.1: gets or sets the preferences. The response has the preferences that apply.
pub(crate) fn preferences(user: &mut User, request: &IqRequest<'_>, effects: &mut Effects) -> HandlerResult {
    if request.kind == IqType::Set {
        let given = ArchivePreferences::parse(&request.payload).ok_or(StanzaCondition::BadRequest)?;
        if given.always.len() + given.never.len() > ADDRESSES_MAX {
            let text = format!("the two lists together can have at most {ADDRESSES_MAX} addresses");
            return Err(StanzaError::new(StanzaCondition::ResourceConstraint).with_text(text));
        }
        effects.put(STATE, PREFERENCES, stored::encode(&given));
        user.preferences = Some(Box::new(given));
    }
    Ok(HandlerResponse::Payload(
        user.preferences.as_deref().unwrap_or(&ArchivePreferences::INITIAL).to_element(),
    ))
}

impl User {
    /// Stores imported preferences. `lists` are the addresses that are always and never archived.
    pub(crate) fn import_preferences(
        &mut self,
        default: &str,
        lists: [&Vec<String>; 2],
        notes: &mut Vec<String>,
        effects: &mut Effects,
    ) -> ImportResult {
        let (_, default) = DefaultArchiveMode::ALL
            .into_iter()
            .find(|(name, _)| *name == default)
            .ok_or("its rule is unknown")?;
        let mut prepared = |jid: &String| -> Option<Box<str>> {
            let Ok(parsed) = Jid::parse(jid) else {
                notes.push(format!("the address {jid} is invalid"));
                return None;
            };
            Some(Box::from(parsed.as_str()))
        };
        let [always, never] = lists.map(|list| list.iter().filter_map(&mut prepared).collect());
        let preferences = ArchivePreferences { v: 1, default, always, never };
        effects.put(STATE, PREFERENCES, stored::encode(&preferences));
        self.preferences = Some(Box::new(preferences));
        Ok(())
    }

    /// 2.3: whether messages from and to this address are archived.
    pub(crate) fn wants_archived(&self, other: &Jid) -> bool {
        let Some(preferences) = &self.preferences else { return true };
        let bare = other.to_bare();
        let is_listed = |list: &[Box<str>]| {
            list.iter().any(|listed| **listed == *other.as_str() || **listed == *bare.as_str())
        };
        match preferences.default {
            _ if is_listed(&preferences.never) => false,
            _ if is_listed(&preferences.always) => true,
            DefaultArchiveMode::Always => true,
            DefaultArchiveMode::Never => false,
            DefaultArchiveMode::Roster => {
                self.roster.get(&bare).is_some_and(|item| item.is_visible_or_dormant())
            }
        }
    }
}
