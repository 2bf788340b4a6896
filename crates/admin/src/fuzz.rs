//! Bodies of the fuzz targets: plain functions that assert a property of any bytes.

use serde_json::Value;

use crate::limits::{INPUT_VALUES_MAX, TABLE_ROWS_MAX};
use crate::operations::shared::account_sheet::{AccountSheet, SheetKind};
use crate::{OPERATIONS, json};

/// An accepted API body is flat and within the limit. Each operation accepts it, or returns an error.
pub fn body(bytes: &[u8]) {
    let Ok(fields) = json::read(bytes) else { return };
    let items = fields.values().flat_map(|value| {
        let members = value.as_object().into_iter().flat_map(|object| object.values());
        members.chain(value.as_array().into_iter().flatten())
    });
    let items: Vec<&Value> = items.collect();
    assert!(fields.len() + items.len() <= INPUT_VALUES_MAX);
    assert!(items.iter().all(|item| !item.is_array() && !item.is_object()));
    for entry in OPERATIONS {
        drop((entry.parse)(fields.clone().into()).map(|call| call.erased_target()));
    }
}

/// The rows of a table are within the limit, and each has a line of the file to itself.
pub fn table(bytes: &[u8]) {
    let is_workbook = bytes.starts_with(b"PK");
    let lines = 1 + bytes.iter().filter(|byte| b"\r\n".contains(byte)).count() as u64;
    for kind in [SheetKind::Accounts, SheetKind::People] {
        let Ok(AccountSheet { rows, .. }) = AccountSheet::parse(bytes, kind, "example.org") else { continue };
        assert!(rows.len() <= TABLE_ROWS_MAX && rows.is_sorted_by(|one, next| one.line < next.line));
        assert!(is_workbook || rows.iter().all(|row| (2..=lines).contains(&row.line)));
    }
}
