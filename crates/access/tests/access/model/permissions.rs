//! Which actions make sense in a state, and which of them the server has to accept or refuse.

use super::{ChatWith, Connection, Model, Verdict};
use crate::actions::{Action, Actor, Address, Affiliation, Content, Rule, Sender, Setting};
use crate::cast::{Device, Domain, Person, Room};

impl Model {
    /// False for an action that cannot be done now, would change nothing, or is outside the model. A scenario skips
    /// those, so any part of a scenario is a scenario.
    pub(crate) fn is_possible(&self, action: Action) -> bool {
        if action.device().is_some_and(|device| !self.is_online(device)) {
            return false;
        }
        match action.room() {
            Some(room) if !self.rooms.contains_key(&room) => false,
            // The operations themselves refuse a closed domain.
            Some(room) if action.device().is_none() && self.is_closed(room.host()) => false,
            Some(_) => self.is_possible_in_room(action),
            None => self.is_possible_elsewhere(action),
        }
    }

    fn has_account(&self, person: Person) -> bool {
        person.is_local() && self.account(person).exists
    }

    /// True if the operator can change this account.
    fn is_manageable(&self, person: Person) -> bool {
        self.has_account(person) && !self.is_closed(person.domain())
    }

    fn has_text_from(&self, person: Person, other: Person) -> bool {
        person.is_local() && self.last_received(person, ChatWith::Person(other)).is_some()
    }

    fn is_possible_elsewhere(&self, action: Action) -> bool {
        match action {
            Action::Connect(device) => !self.is_online(device),
            Action::Disconnect(device) => device.person.is_local(),
            Action::Sleep(device) => device.is_phone,
            Action::LogOut(device) => {
                let has_access = self.connection(device) != Connection::Offline
                    || (device.is_phone && self.has_push(device.person));
                self.is_manageable(device.person) && has_access
            }
            // The tenant's passwords are at its login provider.
            Action::ChangePassword { account, .. } => {
                self.is_manageable(account) && account.domain() == Domain::Home
            }
            Action::Disable { account, is_on } => {
                let state = self.account(account);
                self.is_manageable(account) && state.is_disabled != is_on && (is_on || !state.is_deleted)
            }
            Action::Trash { account, is_on } => {
                self.is_manageable(account) && self.account(account).is_deleted != is_on
            }
            Action::ReadChat { account, .. } => self.has_account(account),
            Action::RemoveAccount(person) | Action::ExportAccount(person) => self.has_account(person),
            Action::ReadReports(person) | Action::DismissReports(person) => self.is_manageable(person),
            Action::CreateAccount(person) | Action::ImportAccount(person) => {
                !self.account(person).exists && !self.is_closed(person.domain())
            }
            Action::Befriend(one, other) => {
                one != other && self.is_manageable(one) && (self.is_manageable(other) || !other.is_local())
            }
            Action::Unfriend { by, contact } => {
                let is_listed = self.account(by.person).roster.get(&contact) == Some(&Verdict::Yes);
                by.person.is_local() && is_listed && !self.are_group_contacts(by.person, contact)
            }
            Action::Block { by, address, is_on } => {
                let is_other = match address {
                    Address::Person(person) | Address::Occupant(_, person) => person != by.person,
                    Address::Domain(domain) => domain != by.person.domain(),
                    Address::Room(room) => !self.has_occupant(room, by.person),
                };
                by.person.is_local() && is_other && self.is_on_blocklist(by.person, address) != is_on
            }
            Action::GroupMember { account, is_on } => {
                account.domain() == Domain::Home
                    && self.has_account(account)
                    && self.group.contains(&account) != is_on
            }
            Action::Restrict { account, class, is_on } => {
                self.is_manageable(account) && self.account(account).classes.contains(&class) != is_on
            }
            Action::Move { account, .. } => self.is_manageable(account),
            Action::SetRule { rule, is_on } => self.has_rule(rule) != is_on && self.can_apply(rule),
            Action::Chat { by, to, content } => {
                let from = by.person();
                let has_target = content != Content::Correction || self.last_sent(from, to).is_some();
                let can_send = match by {
                    Sender::Client(_) => from.is_local() || to.is_local(),
                    Sender::Api(_) | Sender::Component(_) => self.is_manageable(from),
                };
                let is_masked = matches!(by, Sender::Client(_))
                    && from.is_local()
                    && self.has_rule(Rule::ScriptMasksFormattedText);
                from != to && can_send && has_target && (content != Content::MaskedText || is_masked)
            }
            Action::ChatDuringPushOutage { by, to, .. } => {
                // The stream of a sleeping phone could expire before the retry.
                let is_any_asleep =
                    Device::local().any(|device| self.connection(device) == Connection::Asleep);
                by.person != to
                    && self.needs_push(to)
                    && self.is_online(to.desk())
                    && !self.blocks(to, by.person)
                    && !is_any_asleep
            }
            Action::SendPresence { by, to } | Action::Call { by, to } => {
                by.person != to.person && (by.person.is_local() || to.person.is_local())
            }
            Action::RequestContact { by, to } => {
                let from = by.person;
                let are_contacts = self.is_contact(from, to) | self.is_contact(to, from);
                from != to && (from.is_local() || to.is_local()) && !are_contacts.is_possible()
            }
            Action::MarkChatRead { by, with, .. } | Action::DeleteChat { by, with } => {
                self.has_text_from(by.person, with)
            }
            Action::MuteChat { by, with, is_on } => {
                self.has_text_from(by.person, with) && self.is_muted(by.person, with) != is_on
            }
            Action::Announce(person) => self.has_account(person) && !self.account(person).is_locked(),
            Action::MarkAnnouncementRead(by) => self.last_received(by.person, ChatWith::Server).is_some(),
            Action::CreateRoom { by, room, owner } => {
                let can_own =
                    by != Actor::Operator || (self.is_manageable(owner) && !self.is_closed(room.host()));
                !self.rooms.contains_key(&room) && can_own
            }
            Action::ConfigureNode { node, .. } => node.owner.is_local(),
            Action::AffiliateAtNode { node, person, .. } => {
                self.has_node(node) && person != node.owner && self.account(person).exists
            }
            Action::Publish { by: Sender::Api(person), node } => {
                self.has_node(node) && self.is_manageable(person)
            }
            Action::Publish { node, .. }
            | Action::SubscribeToNode { node, .. }
            | Action::ReadNode { node, .. } => self.has_node(node),
            Action::ReadArchive { of, .. } => of.is_local(),
            Action::ListChats { account, .. } => self.has_account(account),
            _ => true,
        }
    }

    fn can_apply(&self, rule: Rule) -> bool {
        match rule {
            Rule::Banned(person) => matches!(person.domain(), Domain::Tenant | Domain::Remote),
            Rule::ScriptRefusesSending(person) | Rule::ScriptRequiresContact(person) => person.is_local(),
            _ => true,
        }
    }

    /// A person has one nickname in a room, so only a single occupant who is no subscriber changes it.
    fn is_possible_in_room(&self, action: Action) -> bool {
        match action {
            Action::Configure { room, setting, is_on, .. } => self.room(room).has(setting) != is_on,
            Action::Affiliate { room, person, affiliation, .. } => {
                (self.account(person).exists || !self.is_closed(person.domain()))
                    && self.participant(room, person).affiliation != affiliation
            }
            Action::Declare { room, person, .. } => {
                // The model does not know a reserved nickname other than the usual one.
                (self.account(person).exists || !self.is_closed(person.domain()))
                    && !self.is_renamed(room, person)
            }
            Action::BanDomain { room, domain, is_on, .. } => {
                domain != room.host() && self.room(room).banned_domains.contains(&domain) != is_on
            }
            Action::Join { by, room, .. } => !self.is_occupant(room, by) && !self.is_renamed(room, by.person),
            Action::Leave { by, room } => self.is_occupant(room, by),
            Action::ChangeNickname { by, room, is_reserved } => {
                let is_alone =
                    by.person.devices().all(|device| self.is_occupant(room, device) == (device == by));
                is_alone
                    && !self.participant(room, by.person).subscription.is_possible()
                    && !self.room(room).has(Setting::SubscribesMembers)
                    && (!is_reserved || self.has_rule(Rule::ScriptReservesNickname))
            }
            Action::Subscribe { by, room, .. } => !self.is_renamed(room, by.person),
            Action::SubscribeOther { by, room, person } => {
                by.person != person && self.has_account(person) && !self.is_renamed(room, person)
            }
            Action::Unsubscribe { by, room } => self.participant(room, by.person).subscription.is_possible(),
            Action::Kick { by, room, person } | Action::Mute { by, room, person, .. } => {
                by.person != person && self.takes_part(room, person).is_possible()
            }
            Action::PrivateMessage { by, to: person, .. }
            | Action::Mention { by, person, .. }
            | Action::Invite { by, person, .. } => by.person != person,
            Action::Say { by, room, content: Content::Correction } | Action::RetractOwn { by, room } => {
                self.last_text_in(room, Some(by.person)).is_some()
            }
            Action::Say { content, .. } => content != Content::MaskedText,
            Action::SubscribeByApi { account, room } | Action::SayByApi { account, room } => {
                self.is_manageable(account) && !self.is_renamed(room, account)
            }
            Action::UnsubscribeByApi { account, room } => {
                self.participant(room, account).subscription.is_certain()
            }
            Action::FloodAndLeave { by, room } => {
                self.has_rule(Rule::ScriptAsksService)
                    && by.person.is_local()
                    && self.is_occupant(room, by)
                    && !self.room(room).is_flooded
                    && self.may_write(by, room).is_certain()
            }
            Action::VisitWhileCatchingUp { device, room } => {
                let person = device.person;
                self.is_active(person)
                    && person.devices().all(|device| self.connection(device) == Connection::Offline)
                    && self.participant(room, person).subscription.is_certain()
                    && self.may_enter(room, person, true)
                    && !self.participant(room, person).is_invited
                    && !self.room(room).is_flooded
            }
            Action::Report { by, room, author } => self.can_report(by.person, room, author),
            Action::Retract { room, .. } => self.last_text_in(room, None).is_some(),
            Action::MarkRoomRead { by, room } => {
                self.last_text_in(room, None).is_some()
                    && self.participant(room, by.person).subscription.is_certain()
            }
            _ => true,
        }
    }

    /// Whether the server has to accept the action. With `No`, it has to respond with an error.
    pub(crate) fn verdict(&self, action: Action) -> Verdict {
        match action {
            Action::Connect(device) => self.is_active(device.person).into(),
            Action::Restrict { .. } => Verdict::Yes,
            // These are judged by where their token appears, since a refusal may be silent.
            Action::Chat { .. }
            | Action::ChatDuringPushOutage { .. }
            | Action::SendPresence { .. }
            | Action::Call { .. }
            | Action::RequestContact { .. }
            | Action::MarkChatRead { .. } => Verdict::Maybe,
            Action::Unfriend { .. } | Action::MarkRoomRead { .. } | Action::MarkAnnouncementRead(_) => {
                Verdict::Maybe
            }

            Action::CreateRoom { by, room, .. } => self.may_create(by, room),
            Action::DestroyRoom { by, room }
            | Action::Configure { by, room, .. }
            | Action::NameRoom { by, room } => self.may_administer(by, room, Affiliation::Owner),
            Action::Affiliate { by, room, person, affiliation } => {
                self.may_affiliate(by, room, person, affiliation)
            }
            Action::Declare { room, person, affiliation, .. } => {
                (!self.removes_group_member(room, person, affiliation)).into()
            }
            Action::BanDomain { by, room, .. } => self.may_administer(by, room, Affiliation::Admin),
            Action::Join { by, room, has_password } => self.may_enter(room, by.person, has_password).into(),
            Action::Subscribe { by, room, has_password } => {
                (by.person.is_local() && self.may_enter(room, by.person, has_password)).into()
            }
            Action::SubscribeByApi { account, room } => {
                (self.is_active(account) && self.may_enter(room, account, true)).into()
            }
            Action::SayByApi { account, room } => {
                let is_in = self.participant(room, account).subscription
                    | (Verdict::Maybe & self.has_occupant(room, account));
                is_in
                    & self.standing(room, account)
                    & self.may_be_heard(account, room)
                    & self.is_active(account)
            }
            Action::ChangeNickname { by, room, is_reserved } => {
                (self.is_admitted(room, by.person) && !is_reserved).into()
            }
            Action::SubscribeOther { by, room, person } => {
                let is_allowed = self.has_rank(Actor::Client(by), room, Affiliation::Admin);
                let takes_effect = self.may_subscribe_other(Some(by.person), room, person) | Verdict::Maybe;
                is_allowed & takes_effect & (person.domain() == room.host() && self.is_admitted(room, person))
            }
            Action::Unsubscribe { by, room } => {
                self.standing(room, by.person) | (Verdict::Maybe & self.can_address(room, by.person))
            }
            Action::Kick { by, room, person } | Action::Mute { by, room, person, .. } => {
                let is_equal = self.is_moderator(room, person);
                self.may_moderate(by, room) & self.takes_part(room, person) & Verdict::open_if(is_equal)
            }
            Action::Retract { by: Actor::Client(by), room } => self.may_moderate(by, room),
            Action::RetractOwn { by, room } => {
                let text = self.last_text_in(room, Some(by.person)).unwrap();
                self.may_write(by, room) & !self.secret(text).unwrap().is_author_removed
            }

            Action::Say { by, room, .. } | Action::Mention { by, room, .. } => self.may_write(by, room),
            Action::SetSubject { by, room } => self.may_write(by, room) & self.is_moderator(room, by.person),
            Action::PrivateMessage { by, room, to } => self.may_write_privately(by, room, to),
            Action::Invite { by, room, person } => {
                self.may_invite(by, room, person)
                    & (self.invitation_arrives(by, room, person) | Verdict::Maybe)
            }

            Action::SubscribeToNode { by, node } => self.may_subscribe_to_node(node, by.person),
            Action::ReadNode { by, node } => self.may_read_node(node, by.person),
            Action::Publish { by, node } => {
                let is_allowed =
                    by.person() == node.owner && (node.is_personal || !self.is_restricted(node.owner));
                Verdict::open_if(self.account(node.owner).is_locked()) & is_allowed
            }
            Action::ConfigureNode { node, .. } | Action::AffiliateAtNode { node, .. } => {
                (node.is_personal || !self.is_restricted(node.owner)).into()
            }
            Action::ReadArchive { by, of, .. } => (by.person == of).into(),
            Action::ReadRoomArchive { by, room, .. } => self.may_read_room(room, by),
            Action::DiscoverRoom { by, room } => {
                Verdict::open_if(!self.is_admitted(room, by.person)) & self.can_address(room, by.person)
            }
            Action::ListRooms { by, room, .. } => {
                let is_other_tenant = by.person.is_local() && by.person.domain() != room.host();
                let is_refused = self.is_closed(room.host()) || self.is_banned_at(by.person, room.host());
                (!is_other_tenant && !is_refused && !self.is_restricted(by.person)).into()
            }
            _ => Verdict::Yes,
        }
    }

    fn may_create(&self, by: Actor, room: Room) -> Verdict {
        // The address of a destroyed room is reserved for its former owners.
        let is_free = Verdict::open_if(self.destroyed.contains(&room));
        let Some(person) = by.person() else { return is_free };
        let is_refused = self.is_refused_by_script(room, person) || self.has_rule(Rule::BlockListed(person));
        is_free & (person.domain() == room.host() && self.can_address(room, person) && !is_refused)
    }

    fn may_enter(&self, room: Room, person: Person, has_password: bool) -> bool {
        self.can_address(room, person)
            && self.is_admitted(room, person)
            && (has_password || !self.room(room).has(Setting::Password))
    }

    fn has_rank(&self, by: Actor, room: Room, least: Affiliation) -> Verdict {
        let Some(person) = by.person() else { return Verdict::Yes };
        self.standing(room, person) & (self.affiliation(room, person) >= least)
    }

    /// A room without an owner may accept nothing but a new one.
    fn may_administer(&self, by: Actor, room: Room, least: Affiliation) -> Verdict {
        let has_owner =
            self.room(room).participants.values().any(|one| one.affiliation == Affiliation::Owner);
        self.has_rank(by, room, least) & Verdict::open_if(!has_owner && room != Room::Sales)
    }

    fn may_affiliate(&self, by: Actor, room: Room, person: Person, to: Affiliation) -> Verdict {
        let from = self.affiliation(room, person);
        let least = if from.max(to) >= Affiliation::Admin { Affiliation::Owner } else { Affiliation::Admin };
        // A room keeps an owner, and nobody can ban themselves.
        let is_open = from == Affiliation::Owner || by.person() == Some(person);
        let is_forbidden_invitation =
            to >= Affiliation::Member && by.person().is_some_and(|by| self.is_restricted(by));
        self.may_administer(by, room, least)
            & Verdict::open_if(is_open)
            & !self.removes_group_member(room, person, to)
            & !is_forbidden_invitation
    }

    fn removes_group_member(&self, room: Room, person: Person, to: Affiliation) -> bool {
        let is_in_group = room == Room::Sales && self.group.contains(&person);
        is_in_group && self.affiliation(room, person) >= Affiliation::Member && to == Affiliation::None
    }

    /// An admin who does not take part may moderate too.
    fn may_moderate(&self, by: Device, room: Room) -> Verdict {
        self.has_rank(Actor::Client(by), room, Affiliation::Admin) & (self.can_act(room, by) | Verdict::Maybe)
    }

    /// Whether a message of this device gets to the room, as that of somebody who takes part.
    fn may_send_to_room(&self, by: Device, room: Room) -> Verdict {
        self.can_act(room, by) & !self.has_rule(Rule::ScriptRefusesSending(by.person))
    }

    fn may_write(&self, by: Device, room: Room) -> Verdict {
        self.may_send_to_room(by, room) & self.may_be_heard(by.person, room)
    }

    fn may_be_heard(&self, person: Person, room: Room) -> Verdict {
        self.has_voice(room, person) & !self.is_silenced(person, room)
    }

    fn is_silenced(&self, person: Person, room: Room) -> bool {
        self.has_rule(Rule::ScriptRefusesRoomMessages(person)) || self.room(room).has(Setting::ReadOnly)
    }

    fn may_write_privately(&self, by: Device, room: Room, to: Person) -> Verdict {
        let is_blocked =
            self.has_blocked(by.person, Address::Occupant(room, to)) && !self.is_renamed(room, to);
        self.may_send_to_room(by, room)
            & self.takes_part(room, to)
            & (self.private_message_arrives(by, room, to) | Verdict::Maybe)
            & !(is_blocked || self.is_silenced(by.person, room))
    }

    pub(super) fn may_invite(&self, by: Device, room: Room, person: Person) -> Verdict {
        let is_allowed = !self.room(room).has(Setting::MembersOnly) || self.is_moderator(room, by.person);
        self.may_send_to_room(by, room)
            & (self.may_write(by, room) | Verdict::Maybe)
            & (is_allowed && self.affiliation(room, person) != Affiliation::Outcast)
            & !self.is_restricted(by.person)
    }
}
