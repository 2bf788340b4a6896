//! The format level, which is the field `format` of the cluster's document.

use crate::cluster;
use crate::connection::{MongoConnection, ReadIsolation};
use crate::error::MongoCallError;
use crate::limits::COMMAND_TIMEOUT;
use crate::register::{self, RegisterEdit};
use crate::store::MongoContext;
use mongodb::bson::doc;
use std::ops::ControlFlow::{Break, Continue};
use std::sync::Arc;
use stentor_engine::{FormatLevel, RoutingTableChange};
use stentor_store::{FormatLevelError, StoreError, StoreFormat, check_members};

pub(crate) struct MongoFormat(pub(crate) Arc<MongoContext>);

/// The level of the store. `None` in a new database.
pub(crate) fn read(connection: &MongoConnection) -> Result<Option<FormatLevel>, MongoCallError> {
    let found = cluster::fields(connection, doc! { "format": 1 }, ReadIsolation::Confirmed, COMMAND_TIMEOUT)?;
    let number = found.map(|found| found.get_i64("format")).transpose()?;
    Ok(number.map(|number| FormatLevel::new(number.try_into().unwrap_or(u16::MAX))))
}

/// The value of the field.
pub(crate) fn stored(level: FormatLevel) -> i64 {
    level.number().into()
}

impl StoreFormat for MongoFormat {
    fn level(&self) -> Result<FormatLevel, StoreError> {
        Ok(self.0.with_retries(|| read(&self.0.connection)?.ok_or_else(cluster::missing_document_error))?)
    }

    fn set_level(&self, level: FormatLevel) -> Result<(), FormatLevelError> {
        let set = self.0.with_retries(|| {
            register::edit(&self.0.connection, COMMAND_TIMEOUT, |cluster| {
                let table = &mut cluster.table;
                if let Err(refusal) =
                    check_members(table.members().values().map(|member| &member.info), level)
                {
                    return Ok(Break(Err(refusal)));
                }
                if !table.members().is_empty() {
                    // A change from the present version is never stale.
                    let _ = table.apply(&RoutingTableChange {
                        base_version: table.version(),
                        ..RoutingTableChange::default()
                    });
                }
                Ok(Continue((RegisterEdit::setting(doc! { "format": stored(level) }), Ok(()))))
            })
        });
        set.map_err(StoreError::from)?
    }
}
