//! The forms of the group pages. Each is the form of an operation, reduced to one task.

use serde_json::Value;
use stentor_admin::inputs::{AccountJid, GroupJid};
use stentor_admin::operations::people::group_list::GroupEntry;
use stentor_admin::{ControlError, InputField, OperationEntry, OperationResult};

use crate::humanize::count;
use crate::request::FormValues;

/// The name of the field that chooses a task.
pub(crate) const TASK_FIELD: &str = "_task";

/// One thing that an administrator does with a group.
pub(crate) struct GroupTask {
    /// The value of [`TASK_FIELD`]. A task of `group.change` is named after the field that it sets.
    pub id: &'static str,
    operation: &'static str,
    /// The heading of the form, and the text of its button and of the link to it.
    pub title: &'static str,
    pub intro: &'static str,
    /// The fields that the person sees, in this order.
    fields: &'static [&'static str],
}

/// A task that sets one flag of `group.change`.
const fn switch(id: &'static str, title: &'static str, intro: &'static str) -> GroupTask {
    GroupTask { id, operation: "group.change", title, intro, fields: &["group"] }
}

const CREATE: GroupTask = GroupTask {
    id: "",
    operation: "group.create",
    title: "Create a group",
    intro: "The members of a group are on each other's contact lists.",
    fields: &["name", "host", "room", "restricted", "everybody", "members"],
};
pub(crate) const RENAME: GroupTask = GroupTask {
    fields: &["group", "name"],
    ..switch(
        "name",
        "Rename",
        "The members see the new name in their contact lists, and on the group's room.",
    )
};
pub(crate) const ADD_ROOM: GroupTask = switch(
    "room",
    "Add a room",
    "The group gets a private room, which the members' apps join by themselves.",
);
pub(crate) const DETACH_ROOM: GroupTask =
    switch("no_room", "Detach the room", "The members leave the room. The room and its history are kept.");
pub(crate) const RESTRICT: GroupTask = switch(
    "restricted",
    "Restrict the members",
    "The members reach only the people and rooms of their own groups, from now on. They cannot create rooms, invite \
     anybody or write to other servers. To keep a teacher in touch with them, put both into another group.",
);
pub(crate) const LIFT_RESTRICTION: GroupTask = switch(
    "no_restricted",
    "Lift the restriction",
    "The members reach everybody again, unless they are in another restricted group.",
);
pub(crate) const ADD_EVERYBODY: GroupTask = switch(
    "everybody",
    "Add everybody",
    "All accounts of the domain become members, also those that are created later. Restricted accounts are left out.",
);
pub(crate) const STOP_ADDING: GroupTask = switch(
    "no_everybody",
    "Stop adding new accounts",
    "The present members stay in the group, and you can remove them again.",
);

const TASKS: &[GroupTask] =
    &[CREATE, RENAME, ADD_ROOM, DETACH_ROOM, RESTRICT, LIFT_RESTRICTION, ADD_EVERYBODY, STOP_ADDING];

impl GroupTask {
    /// The task that a form of this operation is for, if it is for one.
    pub(crate) fn find(entry: &OperationEntry, values: &FormValues) -> Option<&'static Self> {
        TASKS.iter().find(|task| task.operation == entry.metadata.name && task.id == values.get(TASK_FIELD))
    }

    /// The operation's fields that the person sees.
    pub(crate) fn visible_fields(&self, all: &[InputField]) -> Vec<InputField> {
        let visible = self.fields.iter().filter_map(|name| all.iter().find(|field| field.name == *name));
        let mut visible: Vec<InputField> = visible.cloned().collect();
        for field in &mut visible {
            match field.name.as_str() {
                "name" => {
                    field.is_required = true;
                    field.description = "The name that people see, such as Class 6b".to_owned();
                }
                "host" => field.description = "The domain of the group and its members".to_owned(),
                _ => {}
            }
        }
        visible
    }

    /// The values that the form sends without showing them.
    pub(crate) fn hidden_values(&self) -> Vec<(&'static str, &'static str)> {
        if self.id.is_empty() || self.fields.contains(&self.id) {
            vec![(TASK_FIELD, self.id)]
        } else {
            vec![(TASK_FIELD, self.id), (self.id, "true")]
        }
    }
}

/// Refuses a group or a member that is no address. The operation would do so in the words of the protocol.
pub(crate) fn check_typed_names(input: &Value) -> OperationResult<()> {
    let typed = |text: &str| text.rsplit_once('@').map_or(text, |(name, _)| name).to_owned();
    let group = input.get("group").and_then(Value::as_str);
    if let Some(group) = group
        && group.parse::<GroupJid>().is_err()
    {
        return Err(no_such_group(&typed(group)));
    }
    let members = input.get("members").and_then(Value::as_array).into_iter().flatten();
    match members.filter_map(Value::as_str).find(|member| member.parse::<AccountJid>().is_err()) {
        Some(member) => Err(ControlError::bad_request(format!(
            "“{:.80}” is not a username. To find somebody, type their name and choose them from the suggestions",
            typed(member)
        ))),
        None => Ok(()),
    }
}

/// The people of a group, such as `2 members and 3 invited`.
pub(crate) fn head_count(entry: &GroupEntry) -> String {
    let members = count(entry.size as u64, "member");
    match entry.invited_remark() {
        Some(invited) => format!("{members} {invited}"),
        None => members,
    }
}

/// The error for a text that names no group.
pub(crate) fn no_such_group(text: &str) -> ControlError {
    ControlError::not_found(format!("there is no group “{text:.80}”"))
}
