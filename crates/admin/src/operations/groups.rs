//! `stentor group`: the commands that change groups. The accounts and the room follow a moment after the answer.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_entities::groups::{CONTACTS_MAX, Edit, Person};
use stentor_xmpp::BareJid;

use crate::groups::check_name;
use crate::inputs::{Account, Group};
use crate::{About, Answer, Caller, Context, ControlError, Done, Effect, Operation, Role, Target};

/// Addresses that an entry of the audit log names.
const AUDITED_MAX: usize = 20;

/// A group after a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct GroupSize {
    /// The number of its members.
    pub members: usize,
    /// False if it is too large to put its members on each other's contact lists.
    pub has_contacts: bool,
}

impl GroupSize {
    async fn after(context: &Context, group: &Group, edit: Edit) -> Answer<Self> {
        let members = context.change_group(group, false, edit).await?;
        Ok(Self { members, has_contacts: members <= CONTACTS_MAX })
    }

    fn lines(self) -> Vec<String> {
        let count =
            format!("the group has {} member{}", self.members, if self.members == 1 { "" } else { "s" });
        let warning = format!("with more than {CONTACTS_MAX}, they are not on each other's contact lists");
        [count].into_iter().chain((!self.has_contacts).then_some(warning)).collect()
    }
}

fn target(group: &Group, members: &[Account]) -> Target {
    let named: Vec<&str> = members.iter().take(AUDITED_MAX).map(|member| member.as_str()).collect();
    let detail = match members.len() {
        0 => group.to_string(),
        1..=AUDITED_MAX => format!("{group}: {}", named.join(", ")),
        count => format!("{group}: {} and {} more", named.join(", "), count - AUDITED_MAX),
    };
    Target::domain(group.domain()).also_changing(members.iter().map(|member| &member.0)).detail(detail)
}

/// These accounts as members. Refused if one does not exist.
async fn people(context: &Context, group: &Group, members: &[Account]) -> Answer<Vec<Person>> {
    context.expect_served(group.domain())?;
    let accounts: Vec<&BareJid> = members.iter().map(|member| &member.0).collect();
    let people = context.people(group, &accounts).await?.into_iter().zip(members);
    let missing =
        |account| ControlError::not_found(format!("there is no account {account}; nothing was changed"));
    people.map(|(person, account)| person.ok_or_else(|| missing(account))).collect()
}

/// Create a group, whose members are on each other's contact lists
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Create {
    /// The group's id and domain, such as sales@example.org
    pub group: Group,
    /// The accounts that are its first members
    #[serde(default)]
    pub members: Vec<Account>,
    /// The name that people see [default: the id]
    #[arg(long)]
    pub name: Option<String>,
    /// Give it a room, which only its members may enter
    #[arg(long)]
    #[serde(default)]
    pub room: bool,
}

impl Operation for Create {
    const ABOUT: About = About::new("group.create", Role::Administer, Effect::Changes).large();
    type Output = GroupSize;

    fn target(&self) -> Target {
        target(&self.group, &self.members)
    }

    async fn run(self, context: &Context, _: &Caller) -> Answer<GroupSize> {
        let name = self.name.unwrap_or_else(|| self.group.local().unwrap_or_default().to_owned());
        check_name(&name)?;
        let members = people(context, &self.group, &self.members).await?;
        if self.room {
            context.expect_room_for(&self.group).await?;
        }
        let edit =
            Edit::Put { name, has_room: self.room, members, is_new: true, imported: None, entry: None };
        GroupSize::after(context, &self.group, edit).await
    }

    fn lines(&self, size: &GroupSize) -> Vec<String> {
        size.lines()
    }
}

/// Add accounts to a group
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Add {
    /// The group's id and domain
    pub group: Group,
    /// The accounts, which must exist
    #[arg(required = true)]
    pub members: Vec<Account>,
    /// For one account: the name under which the others see it [default: the name that it publishes]
    #[arg(long)]
    pub name: Option<String>,
}

impl Operation for Add {
    const ABOUT: About = About::new("group.add", Role::Administer, Effect::Changes).large();
    type Output = GroupSize;

    fn target(&self) -> Target {
        target(&self.group, &self.members)
    }

    async fn run(self, context: &Context, _: &Caller) -> Answer<GroupSize> {
        if self.name.is_some() && self.members.len() != 1 {
            return Err(ControlError::bad_request("a name can only be given for one account"));
        }
        self.name.iter().try_for_each(|name| check_name(name))?;
        let mut people = people(context, &self.group, &self.members).await?;
        people.iter_mut().for_each(|person| person.name.clone_from(&self.name));
        GroupSize::after(context, &self.group, Edit::Add(people)).await
    }

    fn lines(&self, size: &GroupSize) -> Vec<String> {
        size.lines()
    }
}

/// Take accounts out of a group
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Remove {
    /// The group's id and domain
    pub group: Group,
    /// The accounts, which must be members
    #[arg(required = true)]
    pub members: Vec<Account>,
}

impl Operation for Remove {
    const ABOUT: About = About::new("group.remove", Role::Administer, Effect::Changes).large();
    type Output = GroupSize;

    fn target(&self) -> Target {
        target(&self.group, &self.members)
    }

    /// A mistyped address must not look like a success.
    async fn run(self, context: &Context, _: &Caller) -> Answer<GroupSize> {
        let (group, stored) = (&self.group, context.group(&self.group).await?);
        let local = |account: &Account| {
            let local = account
                .local()
                .filter(|it| account.domain() == group.domain() && stored.member(it).is_some());
            let missing =
                || ControlError::not_found(format!("{account} is not in {group}; nothing was changed"));
            local.map(str::to_owned).ok_or_else(missing)
        };
        let locals = self.members.iter().map(local).collect::<Answer<_>>()?;
        GroupSize::after(context, group, Edit::Remove(locals)).await
    }

    fn lines(&self, size: &GroupSize) -> Vec<String> {
        size.lines()
    }
}

/// Rename a group, or give or take its room
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Change {
    /// The group's id and domain
    pub group: Group,
    /// The name that people see
    #[arg(long)]
    pub name: Option<String>,
    /// Give it a room, or make a destroyed one again
    #[arg(long)]
    #[serde(default)]
    pub room: bool,
    /// Take its members out of its room. The room and its history stay
    #[arg(long)]
    #[serde(default)]
    pub no_room: bool,
}

impl Operation for Change {
    const ABOUT: About = About::new("group.change", Role::Administer, Effect::Changes);
    type Output = Done;

    fn target(&self) -> Target {
        target(&self.group, &[])
    }

    async fn run(self, context: &Context, _: &Caller) -> Answer {
        let has_room = match (self.room, self.no_room) {
            (true, true) => {
                return Err(ControlError::bad_request("a group has a room or none, but not both"));
            }
            (false, false) if self.name.is_none() => {
                return Err(ControlError::bad_request("no change is named"));
            }
            (room, no_room) => (room || no_room).then_some(room),
        };
        self.name.iter().try_for_each(|name| check_name(name))?;
        if self.room {
            context.expect_served(self.group.domain())?;
            context.expect_room_for(&self.group).await?;
        }
        context.change_group(&self.group, false, Edit::Configure { name: self.name, has_room }).await?;
        Done::OK
    }

    fn lines(&self, _: &Done) -> Vec<String> {
        vec!["the group is changed".to_owned()]
    }
}

/// Delete a group. Its accounts stay, and so does its room, without members
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Delete {
    /// The group's id and domain
    pub group: Group,
    /// Also delete a group of the directory. It comes back if the directory still has it
    #[arg(long)]
    #[serde(default)]
    pub force: bool,
}

impl Operation for Delete {
    const ABOUT: About = About::new("group.delete", Role::Administer, Effect::Destroys);
    type Output = Done;

    fn target(&self) -> Target {
        target(&self.group, &[])
    }

    async fn run(self, context: &Context, _: &Caller) -> Answer {
        let is_directory = self.force && context.group(&self.group).await?.head.is_directory;
        context.change_group(&self.group, is_directory, Edit::Delete).await?;
        Done::OK
    }

    fn lines(&self, _: &Done) -> Vec<String> {
        vec!["the group is deleted".to_owned()]
    }
}
