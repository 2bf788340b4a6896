//! The account itself, and commands of operators.

use super::external;
use crate::protocol::{Payload, operators::Special};
use crate::transfer::{self, Importer};
use crate::user::collection::{ACCOUNT, STATE};
use crate::user::contacts::State;
use crate::user::{Fact, User};
use bytes::Bytes;
use stentor_engine::{Ask, Command, Effects, Entity, Now, Reply, SessionInfo};
use stentor_xmpp::{BareJid, StreamCondition, StreamError};

/// An existing account. Its credentials are not here. The login reads them from the store.
#[derive(Debug)]
pub(crate) struct Existing {
    /// When it was created here, in milliseconds since 1970 UTC.
    pub created: u64,
    /// False for an account of a version in which nodes did not tell it of its rights at other hosts' services.
    pub knows_services: bool,
}

/// The name of the only record in [`ACCOUNT`].
pub const CREDENTIALS: &str = "credentials";

impl User {
    /// Handles a command of an operator. The answer leaves after the writes of the command.
    pub(crate) fn command(&mut self, now: Now, ask: Ask, command: Command, effects: &mut Effects) {
        let reply = match command {
            Command::Request(it) => match Special::decode(it.payload().as_ref()) {
                Some(Special::Erase(_)) => self.erase(now, it, effects),
                Some(Special::Portion(portion)) => transfer::answer(self, now, &it, &portion, effects),
                Some(Special::Create(create)) => external::create(self, now, create, effects),
                // The entity of a host has no account, but handles requests about its invitations.
                _ if self.is_vacant() => Reply::NotFound,
                Some(Special::Submission(submission)) => self.submitted(now, &it, submission, effects),
                Some(Special::OnBehalf(it)) => return self.ask_on_behalf(now, ask, &it.xml, effects),
                _ => return self.serve_operator(now, ask, it, effects),
            },
            // XEP-0175 2: a guest's name is valid for one login only.
            Command::CreateAccount(_) if stentor_xmpp::is_guest(&self.jid) => Reply::Exists,
            Command::CreateAccount(credentials) => self.create(now, credentials, effects),
            Command::SetCredentials(credentials, but) => {
                self.set_credentials(now, credentials, but.as_deref(), effects)
            }
            Command::RemoveAccount => return self.remove_for(now, Some(ask), effects),
            Command::AddContact { jid, name } => self.add_contact(now, jid, &name, effects),
            Command::Sessions if self.account.is_none() => Reply::NotFound,
            Command::Sessions => Reply::Sessions(self.sessions()),
            Command::Describe if self.account.is_none() => Reply::NotFound,
            Command::Describe => {
                let (contacts, waiting) = (self.roster.visible() as u64, self.inbox.len() as u64);
                Reply::Account { contacts, waiting }
            }
            Command::Kick(name, text) => self.kick(now, name.as_deref(), &text, effects),
            Command::Called => Reply::NotFound,
            Command::Deliver(delivery) => return self.deliver_foreign(now, ask, delivery, effects),
            Command::Settle => {
                self.write_settled(now, effects);
                Reply::Done
            }
            Command::Expire => return self.expire(now, ask, effects),
            Command::RemoveArchived(_) if self.account.is_none() => Reply::NotFound,
            Command::RemoveArchived(ids) => {
                self.remove_archived(&ids, effects);
                Reply::Done
            }
        };
        effects.reply(ask, reply);
    }

    /// Creates the account. An earlier account may have had the same address, and others may remember its data. So
    /// the names of forwards and the versions of the roster begin with the current time, and cannot match old ones.
    pub(crate) fn create(&mut self, now: Now, credentials: Bytes, effects: &mut Effects) -> Reply {
        if self.account.is_some() || self.is_closed || self.jid.local().is_none() {
            return if self.account.is_some() { Reply::Exists } else { Reply::NotFound };
        }
        self.discard_import(now, effects);
        effects.put(ACCOUNT, CREDENTIALS, credentials);
        effects.put(STATE, "created", format!("{{\"v\":1,\"at\":{},\"services\":1}}", now.unix));
        self.account = Some(Existing { created: now.unix, knows_services: true });
        self.mail.begin_at(now.unix);
        self.roster.version = now.unix;
        self.put_roster_version(effects);
        if self.imported.is_none() {
            self.tell(now, Fact::Created, effects);
            crate::user::chores::welcome(self, now, effects);
        }
        Reply::Done
    }

    /// Replaces the credentials. Sessions that logged in with the old ones end, except the one that asked.
    pub(crate) fn set_credentials(
        &mut self,
        now: Now,
        credentials: Bytes,
        but: Option<&str>,
        effects: &mut Effects,
    ) -> Reply {
        if self.account.is_none() {
            return Reply::NotFound;
        }
        effects.put(ACCOUNT, CREDENTIALS, credentials);
        let error = StreamError::new(StreamCondition::Reset).with_text("the password was changed");
        self.end_all(now, but, error, effects);
        self.end_generation(now, effects);
        Reply::Done
    }

    fn add_contact(&mut self, now: Now, jid: BareJid, name: &str, effects: &mut Effects) -> Reply {
        if self.account.is_none() {
            return Reply::NotFound;
        }
        let mut item = self.roster.own(&jid);
        item.name = Some(name).filter(|name| !name.is_empty()).map(Into::into);
        item.is_listed = true;
        item.subscription.state = State::Both;
        self.change_item(now, item, true, effects);
        Reply::Done
    }

    fn sessions(&self) -> Vec<SessionInfo> {
        let info = |resource: &crate::user::Resource| SessionInfo {
            jid: resource.jid.clone(),
            is_connected: resource.session.is_some(),
            priority: resource.priority(),
            is_managed: resource.management.is_some(),
            since: resource.since,
            peer: resource.peer.filter(|_| resource.session.is_some()),
        };
        self.resources.iter().map(info).collect()
    }

    fn kick(&mut self, now: Now, name: Option<&str>, text: &str, effects: &mut Effects) -> Reply {
        let error = StreamError::new(StreamCondition::Reset).with_text(text);
        let mut reply = Reply::NotFound;
        while let Some(index) = self.resources.iter().position(|r| name.is_none_or(|name| r.name() == name)) {
            reply = Reply::Done;
            self.end_resource(now, index, Some(error.clone()), effects);
        }
        reply
    }

    pub(super) fn end_all(&mut self, now: Now, but: Option<&str>, error: StreamError, effects: &mut Effects) {
        while let Some(index) = self.resources.iter().position(|r| Some(r.name()) != but) {
            self.end_resource(now, index, Some(error.clone()), effects);
        }
    }
}
