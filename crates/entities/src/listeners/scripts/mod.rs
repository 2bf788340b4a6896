//! Runs operators' [scripts](crate::scripts) in accounts and rooms.

mod account;
mod room;

pub(crate) use account::AccountScripts;
pub(crate) use room::RoomScripts;

use crate::webhooks::EventDraft;
use serde_json::Value;

/// The argument of the hook `event`: the data that a webhook with text would get, and the type.
fn event_argument(event_draft: &EventDraft<'_>) -> Value {
    let mut event = event_draft.data.clone();
    event_draft.text.iter().for_each(|text| text.add_to(&mut event));
    event
        .as_object_mut()
        .into_iter()
        .for_each(|it| drop(it.insert("type".into(), event_draft.kind.name().into())));
    event
}
