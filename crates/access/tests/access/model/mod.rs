//! The reference model: the rules of `docs/access.md`. It uses no code of the server.
//!
//! - `permissions.rs` says which actions are possible, and which the server has to accept or refuse.
//! - `accounts.rs`, `rooms.rs` and `nodes.rs` have the state, and who may read or reach what.
//! - `members.rs` says whom a room subscribes, and `history.rs` which of its messages it hides.
//! - `messages.rs` and `room_messages.rs` say where each message goes, and `chats.rs` what is unread.
//! - `boundaries.rs` says whom the operator keeps apart.
//! - `directed.rs` says who reaches a device with presence or a request.
//! - `reports.rs` says which messages a domain's reports keep.
//! - `reading.rs` says what the response to a query contains.

mod accounts;
mod boundaries;
mod chats;
mod directed;
mod history;
mod members;
mod messages;
mod nodes;
mod permissions;
mod reading;
mod reports;
mod room_messages;
mod rooms;
mod verdict;

pub(crate) use accounts::Connection;
pub(crate) use chats::ChatWith;
pub(crate) use verdict::Verdict;

use crate::actions::{Action, Affiliation, Rule};
use crate::cast::{Device, Domain, Node, Person, Room, Token};
use accounts::Account;
use nodes::NodeState;
use rooms::RoomState;
use std::collections::{BTreeMap, BTreeSet};

/// Where a token was written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Place {
    /// In a stanza to one person.
    Direct,
    Room(Room),
    RoomName(Room),
    Node(Node),
}

/// A token, and the people who may see it.
#[derive(Clone, Debug)]
pub(crate) struct Secret {
    /// `None` for the operator.
    pub author: Option<Person>,
    /// True if the author's account was removed since.
    is_author_removed: bool,
    pub place: Place,
    /// The people whom it may reach without a request. A node's readers are decided each time instead.
    pub readers: BTreeSet<Person>,
    /// The people who would be readers if they had not blocked the room or the nickname.
    withheld: BTreeSet<Person>,
    /// The people whose own archive may have it.
    pub keepers: BTreeSet<Person>,
    /// The people who may be notified of it.
    pub notified: BTreeSet<Person>,
    /// The people whom a webhook may name as having missed it.
    pub absent: BTreeSet<Person>,
    /// The people of whom a webhook may say that no client of theirs has got it.
    pub missed: BTreeSet<Person>,
    /// False if the server must have refused it.
    pub is_sent: bool,
    pub is_retracted: bool,
    /// True if it was written while the room hid real JIDs.
    pub is_anonymous: bool,
}

/// The facts about an action that the model takes from the server, where the rules leave them open.
#[derive(Clone, Debug, Default)]
pub(crate) struct Outcome {
    pub is_refused: bool,
    /// After an invitation: the room lists the invited person as a member.
    pub is_member: bool,
}

/// A place at which a token has to appear.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Destination<'a> {
    Stream(Device),
    Push(Device),
    /// A webhook event of this type.
    Webhook(&'a str),
    /// The response to the operator.
    Api,
}

/// The results that one action must have.
#[derive(Clone, Debug, Default)]
pub(crate) struct Expectation {
    pub deliveries: Vec<(Token, Destination<'static>)>,
    /// The phones that have to get a notification, which need not have a text.
    pub woken: Vec<Device>,
    /// For a query: the only tokens that its response may contain.
    pub response: Option<BTreeSet<Token>>,
}

#[derive(Clone)]
pub(crate) struct Model {
    accounts: BTreeMap<Person, Account>,
    rooms: BTreeMap<Room, RoomState>,
    /// The rooms that were destroyed.
    destroyed: BTreeSet<Room>,
    nodes: BTreeMap<Node, NodeState>,
    group: BTreeSet<Person>,
    rules: BTreeSet<Rule>,
    secrets: BTreeMap<Token, Secret>,
    /// The messages that the open reports of each domain keep.
    reported: BTreeSet<(Domain, Token)>,
    /// The token of the current action, and what is expected of the action.
    token: Token,
    expected: Expectation,
}

impl Model {
    /// All accounts exist, with the desk client online, and the phone offline and registered for push. The group has
    /// its room and no members.
    pub(crate) fn new() -> Self {
        Self {
            accounts: Person::ALL.into_iter().map(|person| (person, Account::in_use(person))).collect(),
            rooms: [(Room::Sales, RoomState::of_group())].into(),
            destroyed: BTreeSet::new(),
            nodes: BTreeMap::new(),
            group: BTreeSet::new(),
            rules: BTreeSet::new(),
            secrets: BTreeMap::new(),
            reported: BTreeSet::new(),
            token: Token(0),
            expected: Expectation::default(),
        }
    }

    pub(crate) fn secret(&self, token: Token) -> Option<&Secret> {
        self.secrets.get(&token)
    }

    pub(crate) fn rules(&self) -> &BTreeSet<Rule> {
        &self.rules
    }

    fn has_rule(&self, rule: Rule) -> bool {
        self.rules.contains(&rule)
    }

    /// Applies an action that the server has handled, and returns the results that it must have had.
    pub(crate) fn apply(&mut self, action: Action, token: Token, outcome: &Outcome) -> Expectation {
        self.token = token;
        self.expect_response(action);
        self.allow_notices(action);
        self.apply_message(action, outcome);
        let before = action.may_move_boundaries().then(|| self.clone());
        if !outcome.is_refused {
            self.apply_change(action);
            self.apply_report(action);
        }
        if let Some(before) = before {
            self.enforce_boundaries(&before);
        }
        self.enforce_room_rules();
        self.subscribe_waiting();
        self.enforce_node_rules();
        self.grant_last_items();
        self.expect_stored_messages();
        std::mem::take(&mut self.expected)
    }

    fn apply_change(&mut self, action: Action) {
        match action {
            Action::Connect(device) => self.connect(device),
            Action::Disconnect(device) => self.disconnect(device),
            Action::Sleep(device) => self.suspend_stream(device),
            Action::LogOut(device) => self.log_out(device),
            Action::ChangePassword { account, .. } => self.log_out_all(account, action.device()),
            Action::Disable { account, is_on } => self.disable(account, is_on),
            Action::Trash { account, is_on } => self.trash(account, is_on),
            Action::RemoveAccount(person) => self.remove_account(person),
            Action::CreateAccount(person) => self.account_mut(person).exists = true,
            Action::ImportAccount(person) => self.import_account(person),
            Action::DeleteChat { by, with } => self.delete_chat(by.person, with),
            Action::MuteChat { by, with, is_on } => {
                self.chat_mut(by.person, ChatWith::Person(with)).is_muted = is_on
            }
            Action::Befriend(one, other) => self.befriend(one, other),
            Action::Unfriend { by, contact } => self.unfriend(by.person, contact),
            Action::Block { by, address, is_on } => self.block(by.person, address, is_on),
            Action::GroupMember { account, is_on } => self.set_group_member(account, is_on),
            Action::Restrict { account, class, is_on } => {
                toggle(&mut self.account_mut(account).classes, class, is_on)
            }
            Action::SetRule { rule, is_on } => self.set_rule(rule, is_on),
            Action::Restart { is_crash } => self.restart(is_crash),
            Action::CreateRoom { by, room, owner } => self.create_room(by, room, owner),
            Action::DestroyRoom { room, .. } => self.destroy_room(room),
            Action::Configure { by, room, setting, is_on } => self.configure(by, room, setting, is_on),
            Action::NameRoom { by, room } => self.name_room(by, room),
            Action::Affiliate { by, room, person, affiliation } => {
                self.affiliate(by, room, person, affiliation)
            }
            Action::Declare { room, person, affiliation, removes_others, keeps_bans } => {
                self.declare(room, person, affiliation, keeps_bans);
                if removes_others {
                    self.remove_others(room, person);
                }
            }
            Action::BanDomain { room, domain, is_on, .. } => {
                toggle(&mut self.room_mut(room).banned_domains, domain, is_on);
            }
            Action::Join { by, room, .. } => self.join(by, room),
            Action::Leave { by, room } | Action::FloodAndLeave { by, room } => self.leave(by, room),
            Action::ChangeNickname { by, room, .. } => {
                let participant = self.participant_mut(room, by.person);
                participant.is_renamed = !participant.is_renamed;
            }
            Action::Subscribe { by, room, .. } => self.subscribe_self(room, by.person),
            Action::SubscribeByApi { account, room } => self.subscribe_self(room, account),
            Action::SubscribeOther { by, room, person } => self.subscribe_other(by.person, room, person),
            Action::Unsubscribe { by, room } => self.opt_out(room, by.person),
            Action::UnsubscribeByApi { account, room } => self.opt_out(room, account),
            Action::Kick { room, person, .. } => self.kick(room, person),
            Action::Mute { room, person, is_on, .. } => self.mute(room, person, is_on),
            Action::Retract { room, .. } => self.retract(room, None),
            Action::RetractOwn { by, room } => self.retract(room, Some(by.person)),
            Action::ConfigureNode { node, access } => self.configure_node(node, access),
            Action::AffiliateAtNode { node, person, affiliation } => {
                let is_outcast = affiliation == Affiliation::Outcast;
                self.affiliate_at_node(node, person, affiliation == Affiliation::Member, is_outcast.into());
            }
            Action::SubscribeToNode { by, node } => self.subscribe_to_node(by.person, node),
            _ => {}
        }
    }

    /// Records the token of the current action. At first only its author may see it.
    fn create_secret(&mut self, author: Option<Person>, place: Place, is_sent: bool) {
        let secret = Secret {
            author,
            is_author_removed: false,
            place,
            readers: author.into_iter().collect(),
            keepers: author.into_iter().collect(),
            withheld: BTreeSet::new(),
            notified: BTreeSet::new(),
            absent: BTreeSet::new(),
            missed: BTreeSet::new(),
            is_sent,
            is_retracted: false,
            is_anonymous: false,
        };
        self.secrets.insert(self.token, secret);
    }

    fn current_secret(&mut self) -> &mut Secret {
        self.secrets.get_mut(&self.token).unwrap()
    }

    /// Expects the token of the current action at this destination.
    fn expect(&mut self, destination: Destination<'static>) {
        self.expected.deliveries.push((self.token, destination));
    }
}

/// Inserts or removes a value.
fn toggle<T: Ord>(set: &mut BTreeSet<T>, value: T, is_on: bool) {
    if is_on {
        set.insert(value);
    } else {
        set.remove(&value);
    }
}
