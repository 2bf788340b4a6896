//! Accounts with their devices and contacts, and who may reach them.

use super::chats::{Chat, ChatWith};
use super::rooms::Participant;
use super::{Model, Verdict, toggle};
use crate::actions::{Address, Affiliation, Class, Rule};
use crate::cast::{Device, Domain, Person, Room, Token};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Connection {
    #[default]
    Offline,
    /// The stream can be resumed.
    Asleep,
    Online,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Account {
    pub exists: bool,
    pub is_disabled: bool,
    /// True if it is deleted, and can be restored.
    pub is_deleted: bool,
    /// Its restricted groups.
    pub classes: BTreeSet<Class>,
    connections: BTreeMap<Device, Connection>,
    has_push: bool,
    blocked: BTreeSet<Address>,
    /// The people in the roster, without those of the group.
    pub roster: BTreeMap<Person, Verdict>,
    /// The people with a presence subscription in both directions.
    contacts: BTreeMap<Person, Verdict>,
    /// The people who have sent a contact request before.
    pub requests: BTreeSet<Person>,
    /// The people to whom each device has sent presence in its session.
    pub presence_recipients: BTreeMap<Device, BTreeMap<Person, Verdict>>,
    /// The messages that the next device has to get.
    pub undelivered: BTreeSet<Token>,
    /// The messages that the archive has to have.
    pub archive: BTreeSet<Token>,
    pub chats: BTreeMap<ChatWith, Chat>,
    /// The last message that could notify, and arrived while the phone was online, or a restart soon after it.
    pub last_awaited: Option<Token>,
    /// The last message that could notify.
    pub last_notified: Option<Token>,
}

impl Account {
    pub(super) fn is_locked(&self) -> bool {
        self.is_disabled || self.is_deleted
    }

    pub(super) fn in_use(person: Person) -> Self {
        let connections = [(person.desk(), Connection::Online)].into();
        Self { exists: true, connections, has_push: person.is_local(), ..Self::default() }
    }
}

impl Model {
    pub(super) fn account(&self, person: Person) -> &Account {
        self.accounts.get(&person).unwrap()
    }

    pub(super) fn account_mut(&mut self, person: Person) -> &mut Account {
        self.accounts.get_mut(&person).unwrap()
    }

    pub(crate) fn connection(&self, device: Device) -> Connection {
        self.account(device.person).connections.get(&device).copied().unwrap_or_default()
    }

    pub(crate) fn is_online(&self, device: Device) -> bool {
        self.connection(device) == Connection::Online
    }

    pub(super) fn online_devices(&self, person: Person) -> Vec<Device> {
        person.devices().filter(|device| self.is_online(*device)).collect()
    }

    pub(super) fn is_closed(&self, domain: Domain) -> bool {
        domain == Domain::Tenant && self.has_rule(Rule::TenantClosed)
    }

    /// True if the person can log in.
    pub(crate) fn is_active(&self, person: Person) -> bool {
        let account = self.account(person);
        account.exists && !account.is_locked() && !self.is_closed(person.domain())
    }

    /// True if the person's phone may get push notifications.
    pub(crate) fn has_push(&self, person: Person) -> bool {
        self.account(person).has_push && self.is_active(person)
    }

    /// True if the domain refuses the person, because of a ban or a seal.
    pub(super) fn is_banned_at(&self, person: Person, domain: Domain) -> bool {
        (domain == Domain::Home && self.has_rule(Rule::Banned(person)))
            || self.are_sealed_apart(person.domain(), domain)
    }

    pub(super) fn is_on_blocklist(&self, person: Person, address: Address) -> bool {
        self.account(person).blocked.contains(&address)
    }

    /// True if the person has blocked the address, or is cut off from it.
    pub(super) fn has_blocked(&self, person: Person, address: Address) -> bool {
        self.is_on_blocklist(person, address)
            || match address {
                Address::Person(other) => self.is_cut_off_from(person, other),
                Address::Room(room) => self.is_cut_off_from_room(person, room),
                Address::Domain(_) | Address::Occupant(..) => false,
            }
    }

    /// True if the person has blocked the other one, or the other one's domain.
    pub(super) fn blocks(&self, person: Person, other: Person) -> bool {
        self.has_blocked(person, Address::Person(other))
            || self.has_blocked(person, Address::Domain(other.domain()))
    }

    pub(super) fn share_group(&self, one: Person, other: Person) -> bool {
        self.group.contains(&one) && self.group.contains(&other)
    }

    /// True if the group puts the two on each other's rosters. It leaves out dormant members.
    pub(super) fn are_group_contacts(&self, one: Person, other: Person) -> bool {
        let is_dormant = |person| self.account(person).is_locked();
        self.share_group(one, other) && !is_dormant(one) && !is_dormant(other)
    }

    pub(super) fn has_in_roster(&self, person: Person, other: Person) -> Verdict {
        self.account(person).roster.get(&other).copied().unwrap_or_default()
            | self.are_group_contacts(person, other)
    }

    /// Whether the person shares presence with the other one.
    pub(super) fn is_contact(&self, person: Person, other: Person) -> Verdict {
        self.account(person).contacts.get(&other).copied().unwrap_or_default()
            | self.are_group_contacts(person, other)
    }

    /// True if `strangers = false` is set, and applies to what this person gets from this domain.
    pub(super) fn is_foreign(&self, domain: Domain, recipient: Person) -> bool {
        self.has_rule(Rule::NoStrangers) && domain != Domain::Bridge && domain != recipient.domain()
    }

    /// Whether a contact request of the sender reaches the recipient.
    pub(super) fn may_request(&self, sender: Person, recipient: Person) -> Verdict {
        if sender == recipient {
            return Verdict::Yes;
        }
        if !recipient.is_local() {
            return Verdict::open_if(self.has_rule(Rule::Banned(sender)));
        }
        let passes_script = self.is_contact(recipient, sender)
            | self.share_group(recipient, sender)
            | !self.has_rule(Rule::ScriptRequiresContact(recipient));
        self.passes_block_list(sender, recipient) & passes_script & !self.refuses(recipient, sender)
    }

    /// Whether the block list lets the sender through.
    pub(super) fn passes_block_list(&self, sender: Person, recipient: Person) -> Verdict {
        self.has_in_roster(recipient, sender)
            | self.share_group(recipient, sender)
            | !self.has_rule(Rule::BlockListed(sender))
    }

    /// True if a local account refuses everything of the sender, without an exception.
    pub(super) fn refuses(&self, recipient: Person, sender: Person) -> bool {
        !self.account(recipient).exists
            || self.is_closed(recipient.domain())
            || self.is_banned_at(sender, recipient.domain())
            || self.blocks(recipient, sender)
            || self.lack_common_group(recipient, sender)
    }

    /// Whether anything else that the sender does reaches the recipient.
    pub(super) fn may_reach(&self, sender: Person, recipient: Person) -> Verdict {
        let is_stranger = recipient.is_local() && self.is_foreign(sender.domain(), recipient);
        let is_exempt = self.has_in_roster(recipient, sender) | self.has_sent_presence(recipient, sender);
        self.may_request(sender, recipient) & (is_exempt | !is_stranger)
    }

    /// Whether something that a room forwards for the sender reaches the recipient. `None` is the operator.
    pub(super) fn may_reach_through(&self, room: Room, sender: Option<Person>, recipient: Person) -> Verdict {
        let is_refused = !self.account(recipient).exists
            || self.is_closed(recipient.domain())
            || self.has_blocked(recipient, Address::Room(room));
        // The room itself is no contact.
        let may_refuse_room = recipient.is_local()
            && (self.is_foreign(room.host(), recipient)
                || self.has_rule(Rule::ScriptRequiresContact(recipient)));
        let from_room = Verdict::open_if(may_refuse_room) & !is_refused;
        match sender {
            Some(sender) => from_room & self.may_reach_in_room(sender, recipient),
            None => from_room,
        }
    }

    pub(super) fn connect(&mut self, device: Device) {
        let is_new_stream = self.connection(device) == Connection::Offline;
        let account = self.account_mut(device.person);
        account.connections.insert(device, Connection::Online);
        account.has_push |= device.is_phone && is_new_stream;
    }

    pub(super) fn suspend_stream(&mut self, device: Device) {
        self.account_mut(device.person).connections.insert(device, Connection::Asleep);
    }

    pub(super) fn disconnect(&mut self, device: Device) {
        self.account_mut(device.person).connections.remove(&device);
        self.end_directed_presence(device, |_, _| true);
        for room in self.existing_rooms() {
            self.leave(device, room);
        }
    }

    pub(super) fn log_out(&mut self, device: Device) {
        self.disconnect(device);
        if device.is_phone {
            self.account_mut(device.person).has_push = false;
        }
    }

    pub(super) fn log_out_all(&mut self, person: Person, except: Option<Device>) {
        for device in person.devices() {
            if Some(device) != except {
                self.log_out(device);
            }
        }
    }

    pub(super) fn restart(&mut self, is_crash: bool) {
        self.postpone_late_notifications();
        if is_crash {
            self.lose_occupants();
            for device in Device::local() {
                self.disconnect(device);
            }
        }
    }

    /// A room's backlog is more than the stream of a sleeping occupant can hold, so that stream ends.
    pub(super) fn overflow_sleeping_streams(&mut self, room: Room) {
        for device in Device::local() {
            let gets_backlog =
                self.is_occupant(room, device) && !self.has_blocked(device.person, Address::Room(room));
            if gets_backlog && self.connection(device) == Connection::Asleep {
                self.disconnect(device);
            }
        }
    }

    pub(super) fn disable(&mut self, person: Person, is_on: bool) {
        self.account_mut(person).is_disabled = is_on;
        if is_on {
            self.log_out_all(person, None);
        }
    }

    pub(super) fn trash(&mut self, person: Person, is_on: bool) {
        self.account_mut(person).is_deleted = is_on;
        if is_on {
            self.log_out_all(person, None);
        }
    }

    /// The next account of this name inherits nothing.
    pub(super) fn remove_account(&mut self, person: Person) {
        self.log_out_all(person, None);
        self.group.remove(&person);
        *self.account_mut(person) = Account::default();
        for account in self.accounts.values_mut() {
            account.contacts.remove(&person);
        }
        for secret in self.secrets.values_mut() {
            secret.is_author_removed |= secret.author == Some(person);
            secret.readers.remove(&person);
            secret.keepers.remove(&person);
            secret.notified.remove(&person);
        }
        for room in self.rooms.values_mut() {
            room.participants.remove(&person);
        }
        self.remove_from_nodes(person);
    }

    pub(super) fn befriend(&mut self, one: Person, other: Person) {
        for (person, contact) in [(one, other), (other, one)] {
            let account = self.account_mut(person);
            account.roster.insert(contact, Verdict::Yes);
            account.contacts.insert(contact, Verdict::Yes);
        }
    }

    pub(super) fn unfriend(&mut self, person: Person, contact: Person) {
        let account = self.account_mut(person);
        account.roster.remove(&contact);
        account.contacts.remove(&contact);
        // The contact's account may not learn of it.
        let may_be_lost = self.blocks(person, contact)
            || self.blocks(contact, person)
            || self.lack_common_group(person, contact);
        let remaining = self.is_contact(contact, person) & Verdict::Maybe & may_be_lost;
        self.account_mut(contact).contacts.insert(person, remaining);
    }

    pub(super) fn block(&mut self, person: Person, address: Address, is_on: bool) {
        let account = self.account_mut(person);
        toggle(&mut account.blocked, address, is_on);
        // A block also holds back messages that have arrived before it.
        account.undelivered.clear();
        for device in person.devices() {
            self.end_directed_presence(device, |model, recipient| model.blocks(person, recipient));
        }
        if let Address::Room(room) | Address::Occupant(room, _) = address {
            self.on_room_block_changed(person, room, is_on);
        }
    }

    pub(super) fn set_group_member(&mut self, person: Person, is_on: bool) {
        toggle(&mut self.group, person, is_on);
        let Participant { affiliation, is_invited, .. } = self.participant(Room::Sales, person);
        if is_on && (affiliation == Affiliation::None || is_invited) {
            self.set_affiliation(None, Room::Sales, person, Affiliation::Member);
        } else if !is_on && affiliation > Affiliation::None {
            self.set_affiliation(None, Room::Sales, person, Affiliation::None);
        }
    }

    pub(super) fn set_rule(&mut self, rule: Rule, is_on: bool) {
        toggle(&mut self.rules, rule, is_on);
        for device in Device::local() {
            if self.is_closed(device.person.domain()) {
                self.disconnect(device);
            }
        }
    }
}
