//! The format level, which is the field `format` of the cluster's document.

use crate::cluster;
use crate::connection::{Connection, Level};
use crate::limits::ANSWER_TIME_MAX;
use crate::register::{self, Edit};
use crate::store::Target;
use crate::trouble::Trouble;
use mongodb::bson::doc;
use std::ops::ControlFlow::{Break, Continue};
use std::sync::Arc;
use stentor_engine::{FormatLevel, TableChange};
use stentor_store::{Fault, Format, LevelError, check_members};

pub(crate) struct MongoFormat(pub(crate) Arc<Target>);

/// The level of the store. `None` in a new database.
pub(crate) fn read(connection: &Connection) -> Result<Option<FormatLevel>, Trouble> {
    let found = cluster::fields(connection, doc! { "format": 1 }, Level::Confirmed, ANSWER_TIME_MAX)?;
    let number = found.map(|found| found.get_i64("format")).transpose()?;
    Ok(number.map(|number| FormatLevel::new(number.try_into().unwrap_or(u16::MAX))))
}

/// The value of the field.
pub(crate) fn stored(level: FormatLevel) -> i64 {
    level.number().into()
}

impl Format for MongoFormat {
    fn level(&self) -> Result<FormatLevel, Fault> {
        Ok(self.0.patiently(|| read(&self.0.connection)?.ok_or_else(cluster::missing))?)
    }

    fn set_level(&self, level: FormatLevel) -> Result<(), LevelError> {
        let set = self.0.patiently(|| {
            register::edit(&self.0.connection, ANSWER_TIME_MAX, |cluster| {
                let table = &mut cluster.table;
                if let Err(refusal) = check_members(table.members().values().map(|it| &it.info), level) {
                    return Ok(Break(Err(refusal)));
                }
                if !table.members().is_empty() {
                    // A change from the present version is never stale.
                    let _ = table.apply(&TableChange { base: table.version(), ..TableChange::default() });
                }
                Ok(Continue((Edit::setting(doc! { "format": stored(level) }), Ok(()))))
            })
        });
        set.map_err(Fault::from)?
    }
}
