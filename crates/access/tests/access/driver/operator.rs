//! The operator's commands for accounts and groups, and the reading of chat lists and exports.

use super::Driver;
use crate::actions::{Class, Content};
use crate::cast::{Domain, Person};
use crate::channels::Output;
use stentor_engine::{EntityCommand, LogId, QueryResult, StoreQuery};
use stentor_entities::KINDS;
use stentor_entity_core::groups::{self, GroupChange, GroupEdit, GroupFlags, NewGroupMember};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::conversations::{ListChats, ListChatsResponse};
use stentor_entity_core::protocol::scripts::LoginClaims;
use stentor_entity_core::transfer::{self, export_page, export_queries};
use stentor_entity_core::{ArchivedChat, ArchivedMessage};
use stentor_scenarios::{bare, key};
use stentor_transfer::{ExportCursor, ImportBatch, TransferMessage, TransferRecord};

impl Driver {
    pub(super) fn create_account(&mut self, person: Person) {
        self.scenario.account(person.jid());
        self.store_claims(person);
    }

    pub(super) fn import_account(&mut self, person: Person) {
        let head = format!("type='chat' from='{}' to='{}'", Person::Remy.jid(), person.jid());
        let xml = format!("<message {head}>{}</message>", self.content(Content::Text, None));
        let message =
            TransferMessage { at: 1_600_000_000_000, xml, is_archived: true, ..TransferMessage::default() };
        let pieces = vec![TransferRecord::Message(message)];
        let batch = ImportBatch { source: self.stanza_id(), pieces, is_last: true, ..ImportBatch::default() };
        self.command(key(person.jid()), transfer::request(&batch));
        self.store_claims(person);
    }

    /// The tenant's login provider gives each account a claim.
    fn store_claims(&mut self, person: Person) {
        if person.domain() == Domain::Tenant {
            self.operator_request(person, LoginClaims { json: r#"{"club":true}"#.to_owned() }.to_iq());
        }
    }

    pub(super) fn add_contact(&mut self, person: Person, contact: Person) {
        if person.is_local() {
            let command = EntityCommand::AddContact { jid: bare(contact.jid()), name: String::new() };
            self.command(key(person.jid()), command);
        }
    }

    pub(super) fn create_group(&mut self) {
        let name = "Sales".to_owned();
        self.edit_group(GroupEdit::Put {
            name,
            has_room: true,
            members: Vec::new(),
            is_new: true,
            imported: None,
            entry: None,
        });
    }

    /// Reads an account as the operations do before they add it to a group.
    fn new_member(&self, person: Person) -> NewGroupMember {
        let query_result = self.scenario.read(person.jid(), &NewGroupMember::queries());
        NewGroupMember::from_account(person.name(), &query_result).unwrap()
    }

    pub(super) fn set_group_member(&mut self, person: Person, is_on: bool) {
        let edit = if is_on {
            GroupEdit::Add(vec![self.new_member(person)])
        } else {
            GroupEdit::Remove(vec![person.name().to_owned()])
        };
        self.edit_group(edit);
    }

    pub(super) fn restrict(&mut self, person: Person, class: Class, is_on: bool) {
        let members = if is_on { vec![self.new_member(person)] } else { Vec::new() };
        let name = "Restricted".to_owned();
        let put =
            GroupEdit::Put { name, has_room: false, members, is_new: false, imported: None, entry: None };
        // The operations lift a restriction and remove a member in two steps.
        let lifting = (!is_on).then_some(GroupEdit::Configure { name: None, has_room: None });
        for edit in lifting.into_iter().chain([put]) {
            let flags = GroupFlags { is_restricted: Some(is_on), ..GroupFlags::default() };
            let edit = GroupEdit::WithFlags(flags, Box::new(edit));
            let id = format!("{class:?}-{}", person.name()).to_lowercase();
            let change = GroupChange { id, is_directory: false, created: None, edit };
            self.command(groups::key(&bare(person.jid())), change.command());
        }
    }

    /// True if the account itself knows of a group that restricts it.
    pub(crate) fn is_restricted(&self, person: Person) -> bool {
        !groups::restricting_groups(&self.scenario.read(person.jid(), &groups::restriction_query()))
            .is_empty()
    }

    fn edit_group(&mut self, edit: GroupEdit) {
        let change = GroupChange { id: "sales".to_owned(), is_directory: false, created: None, edit };
        self.command(groups::key(&bare(Domain::Home.name())), change.command());
    }

    pub(super) fn list_chats(&mut self, account: Person) {
        let request = ListChats { after: None, limit: None, is_only_unread: false };
        let response = self.operator_request(account, request.to_iq());
        if let Some(list) = response.as_ref().and_then(ListChatsResponse::from_stanza) {
            self.outputs.push(Output::Api(serde_json::json!(list)));
        }
    }

    /// Reads a chat from the store, as `chat.messages` does.
    pub(super) fn read_chat(&mut self, account: Person, with: Person) {
        let hosts = self.scenario.hosts();
        let chat = ArchivedChat::new(&bare(with.jid()).to_jid(), hosts);
        let contact = Some(chat.contact());
        let after = LogId(0);
        let before = LogId::END;
        let query = StoreQuery::LogBetween { contact, after, before, is_backward: true, limit: 1_000 };
        let [QueryResult::Log(rows)] = &self.scenario.read(account.jid(), &[query])[..] else {
            unreachable!()
        };
        for message in
            rows.iter().filter(|row| chat.contains(row, hosts)).filter_map(ArchivedMessage::from_row)
        {
            self.outputs.push(Output::Api(String::from_utf8_lossy(&message.stanza.to_bytes()).into()));
        }
    }

    pub(super) fn export(&mut self, address: &str) {
        let key = self.scenario.key_of(address);
        let mut next = Some(ExportCursor::default());
        while let Some(cursor) = next {
            let rows = self.scenario.read(address, &export_queries(&KINDS, &key, &cursor));
            let page = export_page(&KINDS, &key, &cursor, &rows).unwrap();
            self.outputs.push(Output::Api(serde_json::json!(page.pieces)));
            next = page.next;
        }
    }
}
