//! The avatar and the bookmarks in an export (XEP-0227 1.1) for ejabberd. It loads no PEP nodes, but it loads the older
//! forms of this data: the picture in the vCard (XEP-0398), and the bookmarks in private storage (XEP-0048).

use crate::report::MigrationReport;
use crate::xml::{AVATAR_DATA, AVATAR_METADATA, VCARD, serialize};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use std::collections::BTreeMap;
use stentor_transfer::{TransferOwner, TransferRecord, bookmarks};
use stentor_xml::{Element, ElementBuilder, ElementRef};

/// Collects the records from which an account's vCard and legacy bookmarks are made.
#[derive(Default)]
pub(super) struct LegacyForms {
    card: Option<Element>,
    /// The children of the legacy list of bookmarks.
    bookmarks: Vec<Element>,
    /// The base64 of each picture, by its item id.
    pictures: BTreeMap<String, String>,
    /// The last metadata of the avatar.
    metadata: Option<Element>,
    /// True if not everybody may read the nodes of the avatar.
    is_avatar_restricted: bool,
}

impl LegacyForms {
    /// Reads a record. Returns true if [`Self::into_records`] replaces it.
    pub(super) fn collect(&mut self, record: &TransferRecord) -> bool {
        match record {
            TransferRecord::Card(xml) => {
                self.card = Element::parse(xml, VCARD).ok();
                true
            }
            TransferRecord::Private(xml) => match Element::parse(xml, "") {
                Ok(storage) if storage.is("storage", bookmarks::LEGACY) => {
                    self.bookmarks.extend(storage.children().map(ElementRef::to_element));
                    true
                }
                _ => false,
            },
            TransferRecord::Settings { node, fields } if node == AVATAR_DATA || node == AVATAR_METADATA => {
                let access_model = fields.get("pubsub#access_model").and_then(|values| values.first());
                self.is_avatar_restricted |= access_model.is_none_or(|model| model != "open");
                false
            }
            TransferRecord::Item(item) => {
                let Ok(payload) = Element::parse(&item.xml, "") else { return false };
                match item.node.as_str() {
                    bookmarks::NATIVE => self.bookmarks.push(bookmarks::to_legacy(&item.id, &payload)),
                    AVATAR_METADATA => self.metadata = Some(payload),
                    AVATAR_DATA => {
                        self.pictures.insert(item.id.clone(), payload.text());
                    }
                    _ => return false,
                }
                true
            }
            _ => false,
        }
    }

    /// Returns the vCard and the list of bookmarks, each if the account has one.
    pub(super) fn into_records(
        self,
        owner: &TransferOwner,
        report: &mut MigrationReport,
    ) -> Vec<TransferRecord> {
        let mut records = Vec::new();
        if let Some(card) = self.build_card(owner, report) {
            records.push(TransferRecord::Card(serialize(card.root())));
        }
        if !self.bookmarks.is_empty() {
            let mut storage = ElementBuilder::new("storage", bookmarks::LEGACY);
            for bookmark in &self.bookmarks {
                report.count("bookmarks", 1);
                storage = storage.child(bookmark.root());
            }
            records.push(TransferRecord::Private(serialize(storage.build().root())));
        }
        records
    }

    fn build_card(&self, owner: &TransferOwner, report: &mut MigrationReport) -> Option<Element> {
        let mut photo = self.photo();
        if photo.is_some() && self.is_avatar_restricted {
            report.record_omitted(owner, "avatars: it is not public, and the other server would publish it");
            photo = None;
        }
        if self.card.is_none() && photo.is_none() {
            return None;
        }
        let fields = self.card.iter().flat_map(Element::children);
        let fields = fields.filter(|field| photo.is_none() || field.name() != "PHOTO");
        let mut card = ElementBuilder::new("vCard", VCARD);
        for field in fields.chain(photo.iter().map(Element::root)) {
            if has_invalid_data(field) {
                // It would end ejabberd's whole import.
                report.record_omitted(owner, "pictures and sounds of vCards: it is not valid Base64");
            } else {
                card = card.child(field);
            }
        }
        Some(card.build())
    }

    /// Returns the current avatar as the field of a vCard.
    fn photo(&self) -> Option<Element> {
        let metadata = self.metadata.as_ref()?;
        let (info, data) =
            metadata.children().find_map(|info| Some((info, self.pictures.get(info.attribute("id")?)?)))?;
        let mime_type = info.attribute("type").unwrap_or("image/png");
        let photo = ElementBuilder::new("PHOTO", VCARD).open("TYPE", VCARD).text(mime_type).close();
        Some(photo.open("BINVAL", VCARD).text(data).build())
    }
}

/// True if the field of a vCard has binary data that cannot be decoded.
fn has_invalid_data(field: ElementRef<'_>) -> bool {
    let Some(data) = field.child("BINVAL", VCARD) else { return false };
    let base64: String = data.text().split_ascii_whitespace().collect();
    STANDARD.decode(base64).is_err()
}
