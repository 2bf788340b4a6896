//! Runs operators' [scripts](crate::scripts) in accounts and rooms.

mod account;
mod room;

pub(crate) use account::OfAccount;
pub(crate) use room::OfRoom;

use crate::webhooks::Change;
use serde_json::Value;

/// The argument of the hook `event`: the data that a webhook with text would get, and the type.
fn event_of(change: &Change<'_>) -> Value {
    let mut event = change.data.clone();
    change.text.iter().for_each(|text| text.add_to(&mut event));
    event
        .as_object_mut()
        .into_iter()
        .for_each(|it| drop(it.insert("type".into(), change.kind.name().into())));
    event
}
