//! The actions of people and operators. A failing scenario is printed as a list of them.

use crate::cast::{Device, Domain, Node, Person, Room};

/// The way by which a person's stanza enters the server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Sender {
    Client(Device),
    /// A backend sends in the person's name.
    Api(Person),
    /// The privileged component sends in the person's name.
    Component(Person),
}

impl Sender {
    pub(crate) fn person(self) -> Person {
        match self {
            Self::Client(device) => device.person,
            Self::Api(person) | Self::Component(person) => person,
        }
    }
}

/// Somebody who administers a room.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Actor {
    Client(Device),
    Operator,
}

impl Actor {
    pub(crate) fn person(self) -> Option<Person> {
        match self {
            Self::Client(device) => Some(device.person),
            Self::Operator => None,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Content {
    Text,
    /// A text with the time at which it was written.
    DelayedText,
    /// A text with an empty PubSub event beside it.
    DisguisedText,
    /// A text with a formatted copy, which [`Rule::ScriptMasksFormattedText`] replaces.
    MaskedText,
    /// A correction of the author's last text in the chat.
    Correction,
    /// A reaction with a fallback text.
    Reaction,
}

impl Content {
    /// True if the message counts as a new one.
    pub(crate) fn is_text(self) -> bool {
        !matches!(self, Self::Correction | Self::Reaction)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Affiliation {
    Outcast,
    None,
    Member,
    Admin,
    Owner,
}

/// A boolean setting of a room.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Setting {
    Public,
    MembersOnly,
    Moderated,
    Password,
    NonAnonymous,
    SubscribesMembers,
    HidesHistory,
    ReadOnly,
}

/// An address that an account blocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Address {
    Person(Person),
    Domain(Domain),
    Room(Room),
    /// The person's usual nickname in the room.
    Occupant(Room, Person),
}

/// A rule of the operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Rule {
    /// `strangers = false`.
    NoStrangers,
    /// The domain [`Domain::Tenant`] is closed.
    TenantClosed,
    /// The domain [`Domain::Tenant`] is sealed.
    TenantSealed,
    BlockListed(Person),
    /// The person is banned from [`Domain::Home`].
    Banned(Person),
    /// A script's `room_enter` refuses the person.
    ScriptRefusesEntry(Person),
    /// A script's `room_enter` refuses the nickname `staff`.
    ScriptReservesNickname,
    /// A script's `room_enter` admits to [`Room::Club`] only people with a claim, which the tenant's accounts have.
    ScriptRequiresClaim,
    /// A script's `room_message` asks a web service, which allows everything.
    ScriptAsksService,
    /// A script's `sent` replaces the text of formatted messages.
    ScriptMasksFormattedText,
    /// A script's `room_message` refuses the person.
    ScriptRefusesRoomMessages(Person),
    /// A script's `sent` refuses the person.
    ScriptRefusesSending(Person),
    /// A script's `received` refuses whatever the person gets from non-contacts.
    ScriptRequiresContact(Person),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AccessModel {
    Open,
    Presence,
    Whitelist,
}

/// One of the two restricted groups that each account can be in. It is their only member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Class {
    Lower,
    Upper,
}

/// The groups that a move or a spreadsheet gives to an account.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Placement {
    pub is_in_sales: bool,
    pub class: Option<Class>,
}

/// One step of a scenario. An action with `is_on` also has an inverse.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    /// The device resumes its stream if it has one, and otherwise binds a resource.
    Connect(Device),
    Disconnect(Device),
    /// The phone loses its connection, and can resume its stream.
    Sleep(Device),
    LogOut(Device),
    ChangePassword {
        by: Actor,
        account: Person,
    },
    Disable {
        account: Person,
        is_on: bool,
    },
    /// Deletes the account so that it can be restored, or restores it.
    Trash {
        account: Person,
        is_on: bool,
    },
    RemoveAccount(Person),
    CreateAccount(Person),
    /// Creates the account by an import, with an old message of [`Person::Remy`].
    ImportAccount(Person),
    Befriend(Person, Person),
    Unfriend {
        by: Device,
        contact: Person,
    },
    Block {
        by: Device,
        address: Address,
        is_on: bool,
    },
    GroupMember {
        account: Person,
        is_on: bool,
    },
    /// The account joins a restricted group, or leaves it while its restriction is lifted.
    Restrict {
        account: Person,
        class: Class,
        is_on: bool,
    },
    Move {
        account: Person,
        to: Placement,
    },
    /// A spreadsheet that may have a row for Alice, Bob and Carol. A whole list enables the people that it has, and
    /// disables the others.
    Sheet {
        rows: [Option<Placement>; 3],
        is_whole_list: bool,
    },
    SetRule {
        rule: Rule,
        is_on: bool,
    },
    Restart {
        is_crash: bool,
    },
    /// Time passes, and idle entities are unloaded.
    Wait,

    Chat {
        by: Sender,
        to: Person,
        content: Content,
    },
    /// The push service fails when a text arrives, and recovers before the retry. With `is_blocked`, the recipient
    /// blocks the author in between.
    ChatDuringPushOutage {
        by: Device,
        to: Person,
        is_blocked: bool,
    },
    /// Directed presence with a status text.
    SendPresence {
        by: Device,
        to: Device,
    },
    /// A request to a device.
    Call {
        by: Device,
        to: Device,
    },
    RequestContact {
        by: Device,
        to: Person,
    },
    MarkChatRead {
        by: Device,
        with: Person,
        has_no_store_hint: bool,
    },
    MuteChat {
        by: Device,
        with: Person,
        is_on: bool,
    },
    /// The person deletes a chat from their own archive.
    DeleteChat {
        by: Device,
        with: Person,
    },
    Announce(Person),
    MarkAnnouncementRead(Device),

    CreateRoom {
        by: Actor,
        room: Room,
        owner: Person,
    },
    DestroyRoom {
        by: Actor,
        room: Room,
    },
    Configure {
        by: Actor,
        room: Room,
        setting: Setting,
        is_on: bool,
    },
    NameRoom {
        by: Actor,
        room: Room,
    },
    Affiliate {
        by: Actor,
        room: Room,
        person: Person,
        affiliation: Affiliation,
    },
    /// `room.set`, which names one person.
    Declare {
        room: Room,
        person: Person,
        affiliation: Affiliation,
        removes_others: bool,
        keeps_bans: bool,
    },
    BanDomain {
        by: Actor,
        room: Room,
        domain: Domain,
        is_on: bool,
    },
    Join {
        by: Device,
        room: Room,
        has_password: bool,
    },
    Leave {
        by: Device,
        room: Room,
    },
    ChangeNickname {
        by: Device,
        room: Room,
        is_reserved: bool,
    },
    Subscribe {
        by: Device,
        room: Room,
        has_password: bool,
    },
    SubscribeOther {
        by: Device,
        room: Room,
        person: Person,
    },
    /// A backend sends the request in the account's name.
    SubscribeByApi {
        account: Person,
        room: Room,
    },
    Unsubscribe {
        by: Device,
        room: Room,
    },
    UnsubscribeByApi {
        account: Person,
        room: Room,
    },
    Kick {
        by: Device,
        room: Room,
        person: Person,
    },
    Mute {
        by: Device,
        room: Room,
        person: Person,
        is_on: bool,
    },

    Say {
        by: Device,
        room: Room,
        content: Content,
    },
    Mention {
        by: Device,
        room: Room,
        person: Person,
    },
    SayByApi {
        account: Person,
        room: Room,
    },
    /// The occupant sends many reactions and a text, and leaves without waiting.
    FloodAndLeave {
        by: Device,
        room: Room,
    },
    /// A subscriber with a large backlog connects and joins, a backend posts, and the subscriber leaves. Only then
    /// does the device begin to read.
    VisitWhileCatchingUp {
        device: Device,
        room: Room,
    },
    /// A backend posts in the room.
    Post(Room),
    SetSubject {
        by: Device,
        room: Room,
    },
    PrivateMessage {
        by: Device,
        room: Room,
        to: Person,
    },
    Invite {
        by: Device,
        room: Room,
        person: Person,
    },
    /// A moderator retracts the room's last text.
    Retract {
        by: Actor,
        room: Room,
    },
    /// The person retracts the last text that was written with their address.
    RetractOwn {
        by: Device,
        room: Room,
    },
    /// The person reports the last text of an author, and so blocks that nickname. They unblock it at once.
    Report {
        by: Device,
        room: Room,
        author: Person,
    },
    MarkRoomRead {
        by: Device,
        room: Room,
    },

    /// The owner creates the node, or changes its access model.
    ConfigureNode {
        node: Node,
        access: AccessModel,
    },
    AffiliateAtNode {
        node: Node,
        person: Person,
        affiliation: Affiliation,
    },
    SubscribeToNode {
        by: Device,
        node: Node,
    },
    Publish {
        by: Sender,
        node: Node,
    },

    ReadArchive {
        by: Device,
        of: Person,
        is_search: bool,
    },
    ReadRoomArchive {
        by: Device,
        room: Room,
        is_search: bool,
    },
    /// Service discovery of a room, which has its name and its subject.
    DiscoverRoom {
        by: Device,
        room: Room,
    },
    /// Lists or searches the rooms of this room's service.
    ListRooms {
        by: Device,
        room: Room,
        is_search: bool,
    },
    ReadNode {
        by: Device,
        node: Node,
    },
    ListChats {
        by: Actor,
        account: Person,
    },
    /// The operation `chat.messages`.
    ReadChat {
        account: Person,
        with: Person,
    },
    ExportAccount(Person),
    ExportRoom(Room),
    /// A moderator of this person's domain reads the copies in its reports.
    ReadReports(Person),
    /// A moderator of this person's domain closes its reports.
    DismissReports(Person),
}

impl Action {
    /// The name of the variant.
    pub(crate) fn name(&self) -> String {
        format!("{self:?}").chars().take_while(char::is_ascii_alphabetic).collect()
    }

    /// True if the action can change whom the operator keeps apart.
    pub(crate) fn may_move_boundaries(&self) -> bool {
        matches!(
            self,
            Self::SetRule { rule: Rule::TenantSealed, .. } | Self::Restrict { .. } | Self::GroupMember { .. }
        )
    }

    /// The device that sends the action's stanza. It has to be online.
    pub(crate) fn device(&self) -> Option<Device> {
        match *self {
            Self::Disconnect(by)
            | Self::Sleep(by)
            | Self::Unfriend { by, .. }
            | Self::Block { by, .. }
            | Self::ChatDuringPushOutage { by, .. }
            | Self::SendPresence { by, .. }
            | Self::Call { by, .. }
            | Self::RequestContact { by, .. }
            | Self::MarkChatRead { by, .. }
            | Self::MuteChat { by, .. }
            | Self::DeleteChat { by, .. }
            | Self::MarkAnnouncementRead(by)
            | Self::FloodAndLeave { by, .. }
            | Self::Join { by, .. }
            | Self::Leave { by, .. }
            | Self::ChangeNickname { by, .. }
            | Self::Subscribe { by, .. }
            | Self::Unsubscribe { by, .. }
            | Self::Kick { by, .. }
            | Self::Mute { by, .. }
            | Self::Say { by, .. }
            | Self::Mention { by, .. }
            | Self::SetSubject { by, .. }
            | Self::PrivateMessage { by, .. }
            | Self::Invite { by, .. }
            | Self::RetractOwn { by, .. }
            | Self::Report { by, .. }
            | Self::MarkRoomRead { by, .. }
            | Self::SubscribeToNode { by, .. }
            | Self::ReadArchive { by, .. }
            | Self::ReadRoomArchive { by, .. }
            | Self::DiscoverRoom { by, .. }
            | Self::ListRooms { by, .. }
            | Self::ReadNode { by, .. }
            | Self::Chat { by: Sender::Client(by), .. }
            | Self::Publish { by: Sender::Client(by), .. }
            | Self::ChangePassword { by: Actor::Client(by), .. }
            | Self::CreateRoom { by: Actor::Client(by), .. }
            | Self::DestroyRoom { by: Actor::Client(by), .. }
            | Self::Configure { by: Actor::Client(by), .. }
            | Self::NameRoom { by: Actor::Client(by), .. }
            | Self::Affiliate { by: Actor::Client(by), .. }
            | Self::BanDomain { by: Actor::Client(by), .. }
            | Self::Retract { by: Actor::Client(by), .. }
            | Self::SubscribeOther { by, .. }
            | Self::ListChats { by: Actor::Client(by), .. } => Some(by),
            Self::ConfigureNode { node, .. } | Self::AffiliateAtNode { node, .. } => Some(node.owner.desk()),
            _ => None,
        }
    }

    /// The room that has to exist for the action.
    pub(crate) fn room(&self) -> Option<Room> {
        match *self {
            Self::DestroyRoom { room, .. }
            | Self::Configure { room, .. }
            | Self::NameRoom { room, .. }
            | Self::Affiliate { room, .. }
            | Self::Declare { room, .. }
            | Self::BanDomain { room, .. }
            | Self::Join { room, .. }
            | Self::Leave { room, .. }
            | Self::ChangeNickname { room, .. }
            | Self::Subscribe { room, .. }
            | Self::SubscribeOther { room, .. }
            | Self::Unsubscribe { room, .. }
            | Self::Kick { room, .. }
            | Self::Mute { room, .. }
            | Self::Say { room, .. }
            | Self::Mention { room, .. }
            | Self::Post(room)
            | Self::SubscribeByApi { room, .. }
            | Self::SayByApi { room, .. }
            | Self::UnsubscribeByApi { room, .. }
            | Self::FloodAndLeave { room, .. }
            | Self::VisitWhileCatchingUp { room, .. }
            | Self::SetSubject { room, .. }
            | Self::PrivateMessage { room, .. }
            | Self::Invite { room, .. }
            | Self::Retract { room, .. }
            | Self::RetractOwn { room, .. }
            | Self::Report { room, .. }
            | Self::MarkRoomRead { room, .. }
            | Self::ReadRoomArchive { room, .. }
            | Self::DiscoverRoom { room, .. }
            | Self::ExportRoom(room) => Some(room),
            _ => None,
        }
    }
}
