//! The format of an export. It is text, and independent of the engine.
//!
//! It is UTF-8, with one JSON object in each line. The first line is `{"stentor_export":9}`. The second can be
//! `{"secret":…}`, with the server's secret. The rows follow (`record`, `entry`, `tail`), each with its owner.
//! The last line is `{"end":{"rows":…,"sha256":…}}`, with the hash of all lines before it. A value is text if it is
//! valid UTF-8, and base64 otherwise. Other kinds of lines are refused, so they need another version in the first line.
//!
//! Empty lines, lines that begin with `#` or `//`, and blanks around a line are ignored, also by the hash.
//!
//! The version names the format level of the values: it is the level plus one. Version 1 has no secret, and
//! only the values of the store's format 2.

use crate::backend::is_contact;
use crate::format::LevelNumbering;
use crate::limits::{KEY_BYTES_MAX, VALUE_BYTES_MAX};
use crate::row::{OwnedRow, RowOwner, StoredRow};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use stentor_engine::{FormatLevel, LogId};

/// The versions of the format levels.
pub(crate) const VERSIONS: LevelNumbering = LevelNumbering(2);
pub(crate) const VERSION_MAX: u32 = VERSIONS.number(FormatLevel::NEWEST);

/// The server's secret. Login tokens are only valid with it, so it belongs to the rows.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct StoreSecret(pub [u8; 32]);

impl StoreSecret {
    pub(crate) fn line(&self) -> ExportLine {
        ExportLine::Secret(SecretLine { owner: Box::default(), base64: STANDARD.encode(self.0) })
    }

    pub(crate) fn decode(text: &str) -> Option<Self> {
        STANDARD.decode(text).ok()?.try_into().ok().map(Self)
    }
}

impl std::fmt::Debug for StoreSecret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Secret(..)")
    }
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub(crate) enum ExportLine {
    StentorExport(u32),
    Secret(SecretLine),
    Record(OwnedLine<RecordLine>),
    Entry(OwnedLine<EntryLine>),
    Tail(OwnedLine<TailLine>),
    End(EndLine),
}

#[derive(Serialize, Deserialize)]
pub(crate) struct SecretLine {
    /// Always empty. Scripts that read version 1 expect an owner in each line between the first and the last.
    pub(crate) owner: Box<str>,
    pub(crate) base64: String,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct OwnedLine<T> {
    pub(crate) kind: char,
    pub(crate) owner: Box<str>,
    #[serde(flatten)]
    pub(crate) row: T,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct RecordLine {
    pub(crate) collection: Box<str>,
    pub(crate) key: Box<str>,
    pub(crate) version: u64,
    #[serde(flatten)]
    pub(crate) value: ExportValue,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct EntryLine {
    pub(crate) id: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) contact: Option<Box<str>>,
    #[serde(flatten)]
    pub(crate) value: ExportValue,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct TailLine {
    pub(crate) id: u64,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ExportValue {
    Value(String),
    Base64(String),
}

#[derive(Serialize, Deserialize, PartialEq, Eq)]
#[serde(deny_unknown_fields)]
pub(crate) struct EndLine {
    pub(crate) rows: u64,
    pub(crate) sha256: String,
}

impl From<OwnedRow> for ExportLine {
    fn from(OwnedRow { owner: RowOwner { kind, address: owner }, row }: OwnedRow) -> Self {
        let kind = char::from(kind);
        match row {
            StoredRow::Record { collection, key, version, value } => {
                let row = RecordLine { collection, key, version, value: value.into() };
                Self::Record(OwnedLine { kind, owner, row })
            }
            StoredRow::Entry { id, contact, value } => Self::Entry(OwnedLine {
                kind,
                owner,
                row: EntryLine { id: id.0, contact, value: value.into() },
            }),
            StoredRow::Tail(id) => Self::Tail(OwnedLine { kind, owner, row: TailLine { id: id.0 } }),
        }
    }
}

impl TryFrom<ExportLine> for OwnedRow {
    type Error = &'static str;

    fn try_from(line: ExportLine) -> Result<Self, Self::Error> {
        let (kind, address, row) = match line {
            ExportLine::Record(OwnedLine {
                kind,
                owner,
                row: RecordLine { collection, key, version, value },
            }) => (kind, owner, StoredRow::Record { collection, key, version, value: value.try_into()? }),
            ExportLine::Entry(OwnedLine { kind, owner, row: EntryLine { id, contact, value } }) => {
                (kind, owner, StoredRow::Entry { id: LogId(id), contact, value: value.try_into()? })
            }
            ExportLine::Tail(OwnedLine { kind, owner, row: TailLine { id } }) => {
                (kind, owner, StoredRow::Tail(LogId(id)))
            }
            ExportLine::StentorExport(_) | ExportLine::Secret(_) | ExportLine::End(_) => {
                return Err("it is not a row");
            }
        };
        if !kind.is_ascii_alphabetic() {
            return Err("the kind of the owner is not a letter");
        }
        if address.contains('\0') {
            return Err("the owner contains a NUL byte");
        }
        check(&address, &row)?;
        Ok(Self { owner: RowOwner { kind: kind as u8, address }, row })
    }
}

/// Checks the same limits as for a write.
fn check(address: &str, row: &StoredRow) -> Result<(), &'static str> {
    let (name_bytes, value_bytes) = match row {
        StoredRow::Record { collection, .. } if collection.contains('\0') => {
            return Err("the collection contains a NUL byte");
        }
        StoredRow::Record { collection, key, value, .. } => (collection.len() + key.len(), value.len()),
        StoredRow::Entry { contact: Some(contact), .. } if !is_contact(contact) => {
            return Err("the contact of an entry has a NUL, or is too long");
        }
        StoredRow::Entry { value, .. } => (0, value.len()),
        StoredRow::Tail(_) => (0, 0),
    };
    if address.len() + name_bytes + 8 > KEY_BYTES_MAX || value_bytes > VALUE_BYTES_MAX {
        return Err("a name or value is too long");
    }
    Ok(())
}

impl From<Bytes> for ExportValue {
    fn from(value: Bytes) -> Self {
        match std::str::from_utf8(&value) {
            Ok(text) => Self::Value(text.to_owned()),
            Err(_) => Self::Base64(STANDARD.encode(&value)),
        }
    }
}

impl TryFrom<ExportValue> for Bytes {
    type Error = &'static str;

    fn try_from(value: ExportValue) -> Result<Self, Self::Error> {
        match value {
            ExportValue::Value(text) => Ok(text.into()),
            ExportValue::Base64(text) => {
                Ok(STANDARD.decode(text).map_err(|_| "its value is not valid base64")?.into())
            }
        }
    }
}
