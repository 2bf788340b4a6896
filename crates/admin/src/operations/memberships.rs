//! `stentor user rooms` and `user groups`.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_entities::protocol::accounts::{ListGroups, ListRooms};

use super::contacts::AddressEntry;
use crate::cli::{Failure, Terminal};
use crate::inputs::Account;
use crate::{About, Answer, Caller, Context, Effect, Listing, Operation, Role, Target};

/// List the rooms of this server in which an account is a member, an admin or an owner
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Rooms {
    /// The account's address
    pub jid: Account,
    /// `next` of the previous page
    #[arg(skip)]
    pub after: Option<String>,
}

impl Operation for Rooms {
    const ABOUT: About = About::new("user.rooms", Role::Read, Effect::Reads).level(3);
    type Output = Listing<AddressEntry>;

    fn target(&self) -> Target {
        Target::account(&self.jid)
    }

    async fn run(self, context: &Context, caller: &Caller) -> Answer<Self::Output> {
        let mut rooms = context.tell(&self.jid, ListRooms {}).await?.addresses;
        // A limited caller must not learn of another tenant's rooms.
        let host = |room: &str| context.host_of(room.split_once('@')?.1);
        rooms.retain(|room| caller.domain.is_none() || host(room) == caller.domain);
        Ok(AddressEntry::page(rooms, self.after))
    }

    fn lines(&self, page: &Self::Output) -> Vec<String> {
        AddressEntry::lines(page)
    }

    fn command(self, terminal: &mut Terminal) -> Result<(), Failure> {
        terminal.show_listing(self, |list| &mut list.after)
    }
}

/// List the groups of an account
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Groups {
    /// The account's address
    pub jid: Account,
    /// `next` of the previous page
    #[arg(skip)]
    pub after: Option<String>,
}

impl Operation for Groups {
    const ABOUT: About = About::new("user.groups", Role::Read, Effect::Reads).level(3);
    type Output = Listing<AddressEntry>;

    fn target(&self) -> Target {
        Target::account(&self.jid)
    }

    async fn run(self, context: &Context, _: &Caller) -> Answer<Self::Output> {
        Ok(AddressEntry::page(context.tell(&self.jid, ListGroups {}).await?.addresses, self.after))
    }

    fn lines(&self, page: &Self::Output) -> Vec<String> {
        AddressEntry::lines(page)
    }

    fn command(self, terminal: &mut Terminal) -> Result<(), Failure> {
        terminal.show_listing(self, |list| &mut list.after)
    }
}
