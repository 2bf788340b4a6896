//! The account itself, and commands of operators.

use super::access::AccessScope;
use super::{NameHolder, external};
use crate::user::{AccountFact, User};
use bytes::Bytes;
use stentor_engine::{CommandReply, Effects, Entity, EntityCommand, Now, RequestId, SessionInfo};
use stentor_entity_core::account_model::collection::ACCOUNT;
use stentor_entity_core::account_model::status::AccountGeneration;
use stentor_entity_core::account_model::{CREDENTIALS, CreationRecord};
use stentor_entity_core::delivery::id_timestamp;
use stentor_entity_core::protocol::accounts::{EraseTrashedAccount, RemoveFormerUser};
use stentor_entity_core::protocol::operators::DirectRequest;
use stentor_entity_core::protocol::{InternalElement, IqPayload};
use stentor_entity_core::transfer::{self, Importer};
use stentor_xmpp::{BareJid, StreamCondition, StreamError};

/// An existing account. Its credentials are not here. The login reads them from the store.
#[derive(Debug)]
pub(crate) struct AccountMetadata {
    /// When it was created here, in milliseconds since 1970 UTC.
    pub created: u64,
    /// False for an account from a version in which nodes did not notify it of its rights at other hosts' services.
    pub knows_services: bool,
    /// When an earlier account with this name was removed, in milliseconds since 1970 UTC. Zero if there was none.
    pub previous_removed: u64,
    /// [`AccountGeneration::since`] of its generation.
    pub generation_since: u64,
}

impl AccountMetadata {
    pub(crate) fn generation(&self) -> AccountGeneration {
        AccountGeneration { created: self.created, since: self.generation_since }
    }
}

impl User {
    /// Handles a command of an operator. The reply is sent after the writes of the command.
    pub(crate) fn on_command(
        &mut self,
        now: Now,
        request_id: RequestId,
        command: EntityCommand,
        effects: &mut Effects,
    ) {
        let reply = match command {
            EntityCommand::Request(request) => match DirectRequest::decode(request.payload().as_ref()) {
                Some(DirectRequest::EraseEntity(_)) => self.erase(now, request, effects),
                Some(DirectRequest::ImportBatch(batch)) => {
                    transfer::handle_request(self, now, &request, &batch, effects)
                }
                Some(DirectRequest::CreateExternalAccount(create)) => {
                    external::create(self, now, create, effects)
                }
                Some(DirectRequest::RecordFormerUser(former)) => self.record_former_user(former, effects),
                Some(DirectRequest::RemoveFormerUser(RemoveFormerUser {})) => {
                    self.remove_former_user(now, effects)
                }
                // The entity of a host has no account, but handles requests about its invitations.
                _ if self.is_vacant() => CommandReply::NotFound,
                Some(DirectRequest::StanzaSubmission(submission)) => {
                    self.handle_submission(now, &request, submission, effects)
                }
                Some(DirectRequest::OnBehalfRequest(on_behalf)) => {
                    return self.request_on_behalf(now, request_id, &on_behalf.xml, effects);
                }
                _ if EraseTrashedAccount::is_in(&request) => {
                    return self.erase_trashed(now, request_id, &request, effects);
                }
                _ => return self.handle_operator_iq(now, request_id, request, effects),
            },
            // XEP-0175 2: a guest's name is valid for one login only.
            EntityCommand::CreateAccount(_) if stentor_xmpp::is_guest(&self.jid) => CommandReply::Exists,
            EntityCommand::CreateAccount(credentials) => {
                self.create(now, credentials, NameHolder::New, effects)
            }
            EntityCommand::SetCredentials(credentials, except) => {
                self.set_credentials(now, credentials, except.as_deref(), effects)
            }
            EntityCommand::RemoveAccount => return self.remove_for(now, Some(request_id), effects),
            EntityCommand::AddContact { jid, name } => self.add_contact(now, jid, &name, effects),
            EntityCommand::ListSessions if self.account.is_none() => CommandReply::NotFound,
            EntityCommand::ListSessions => CommandReply::Sessions(self.sessions()),
            EntityCommand::Describe if self.account.is_none() => CommandReply::NotFound,
            EntityCommand::Describe => {
                let contacts = self.roster.visible_count() as u64;
                let waiting = self.inbox.len() as u64;
                CommandReply::Account { contacts, waiting }
            }
            EntityCommand::Kick(name, text) => self.kick(now, name.as_deref(), &text, effects),
            EntityCommand::PeerConnected => CommandReply::NotFound,
            EntityCommand::Deliver(delivery) => {
                return self.deliver_from_remote(now, request_id, delivery, effects);
            }
            EntityCommand::Flush => {
                self.write_settled(now, effects);
                CommandReply::Done
            }
            EntityCommand::Expire => return self.expire(now, request_id, effects),
            EntityCommand::RemoveArchived(_) if self.account.is_none() => CommandReply::NotFound,
            EntityCommand::RemoveArchived(ids) => {
                self.remove_archived(now, &ids, effects);
                CommandReply::Done
            }
        };
        effects.reply(request_id, reply);
    }

    /// Creates the account. An earlier account may have had the same address, and others may remember its data. So
    /// the names of forwards and the versions of the roster begin with the current time, and cannot match old ones.
    pub(crate) fn create(
        &mut self,
        now: Now,
        credentials: Bytes,
        holder: NameHolder,
        effects: &mut Effects,
    ) -> CommandReply {
        if self.account.is_some() || self.is_closed || self.jid.local().is_none() {
            return if self.account.is_some() { CommandReply::Exists } else { CommandReply::NotFound };
        }
        let dormant_rights = self.dormant_rights.take();
        self.discard_import(now, effects);
        self.cancel_history_expiry(effects);
        effects.put(ACCOUNT, CREDENTIALS, credentials);
        let replaces_former_user = dormant_rights.is_some() && holder == NameHolder::New;
        let previous_removed = if replaces_former_user { now.unix } else { self.last_removal() };
        CreationRecord::new(now.unix, (previous_removed > 0).then_some(previous_removed)).put(effects);
        self.account = Some(AccountMetadata {
            created: now.unix,
            knows_services: true,
            previous_removed,
            generation_since: 0,
        });
        if previous_removed > 0 {
            self.revoke_other_sessions(effects);
        }
        self.delivery.begin_at(now.unix);
        self.roster.version = now.unix;
        self.put_roster_version(effects);
        if let Some(rights) = dormant_rights {
            self.settle_dormant_rights(now, *rights, holder, effects);
        }
        if self.imported.is_none() {
            self.emit(now, AccountFact::Created, effects);
            crate::user::admin_tasks::welcome(self, now, effects);
        } else {
            self.emit(now, AccountFact::Imported, effects);
        }
        CommandReply::Done
    }

    /// When the last account with this name was removed, in milliseconds since 1970 UTC. Zero if none was. A removal
    /// keeps the log's last id. An import adds ids of its own, so it records the time first.
    pub(crate) fn last_removal(&self) -> u64 {
        match (&self.account, &self.imported) {
            (Some(account), _) => account.previous_removed,
            (None, Some(imported)) => imported.previous_removed.unwrap_or(0),
            (None, None) => id_timestamp(self.delivery.tail()),
        }
    }

    /// Replaces the credentials. Ends all access that the old ones gave, except that of the requesting client.
    pub(crate) fn set_credentials(
        &mut self,
        now: Now,
        credentials: Bytes,
        except: Option<&str>,
        effects: &mut Effects,
    ) -> CommandReply {
        // A password would let somebody else into a guest's conversation.
        if self.account.is_none() || stentor_xmpp::is_guest(&self.jid) {
            return CommandReply::NotFound;
        }
        effects.put(ACCOUNT, CREDENTIALS, credentials);
        let error = StreamError::new(StreamCondition::Reset).with_text("the password was changed");
        self.end_access(now, AccessScope::Account { except, installations: &[] }, &error, effects);
        CommandReply::Done
    }

    fn add_contact(&mut self, now: Now, jid: BareJid, name: &str, effects: &mut Effects) -> CommandReply {
        if self.account.is_none() {
            return CommandReply::NotFound;
        }
        self.add_mutual_contact(now, &jid, name, effects);
        CommandReply::Done
    }

    /// The clients, as operators see them.
    pub(crate) fn sessions(&self) -> Vec<SessionInfo> {
        let info = |resource: &crate::user::Resource| SessionInfo {
            jid: resource.jid.clone(),
            is_connected: resource.session.is_some(),
            priority: resource.priority(),
            is_managed: resource.management.is_some(),
            since: resource.since,
            peer: if resource.session.is_some() { resource.peer } else { None },
        };
        self.resources.iter().map(info).collect()
    }

    fn kick(&mut self, now: Now, name: Option<&str>, text: &str, effects: &mut Effects) -> CommandReply {
        let error = StreamError::new(StreamCondition::Reset).with_text(text);
        let is_kicked = |resource: &str| name.is_none_or(|name| resource == name);
        if !self.resources.iter().any(|resource| is_kicked(resource.name())) {
            return CommandReply::NotFound;
        }
        self.end_access(now, AccessScope::Sessions(&is_kicked), &error, effects);
        CommandReply::Done
    }
}
