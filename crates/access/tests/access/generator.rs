//! Random actions from a seed.
//!
//! Each seed uses only some people, rooms and kinds of actions (swarm testing). So its actions concern each other, and
//! a frequent failure does not hide a rare one.

use crate::actions::{
    AccessModel, Action, Actor, Address, Affiliation, Class, Content, Placement, Rule, Sender, Setting,
};
use crate::cast::{Device, Node, Person, Room};
use crate::model::Model;

type ActionFactory = fn(&mut Generator) -> Action;

/// Each kind of action with the percentage of seeds that use it, and its weight in those.
const KINDS: &[(u64, usize, ActionFactory)] = &[
    (100, 8, |random| Action::Connect(random.device())),
    (60, 2, |random| Action::Disconnect(random.device())),
    (50, 3, |random| Action::Sleep(random.person().phone())),
    (20, 1, |random| Action::LogOut(random.device())),
    (20, 1, |random| {
        let (by, account) = random.own_or_operator();
        Action::ChangePassword { by, account }
    }),
    (20, 1, |random| Action::Disable { account: random.person(), is_on: true }),
    (100, 3, |random| Action::Disable { account: random.person(), is_on: false }),
    (20, 1, |random| Action::Trash { account: random.person(), is_on: true }),
    (100, 3, |random| Action::Trash { account: random.person(), is_on: false }),
    (25, 1, |random| Action::RemoveAccount(random.person())),
    (100, 6, |random| Action::CreateAccount(random.person())),
    (50, 3, |random| Action::ImportAccount(random.person())),
    (40, 2, |random| Action::Befriend(random.person(), random.person())),
    (40, 2, |random| Action::Unfriend { by: random.device(), contact: random.person() }),
    (50, 5, |random| Action::Block {
        by: random.device(),
        address: random.address(),
        is_on: random.chance(50),
    }),
    (50, 3, |random| Action::GroupMember { account: random.person(), is_on: random.chance(70) }),
    (25, 2, |random| Action::Restrict {
        account: random.person(),
        class: Class::Lower,
        is_on: random.chance(65),
    }),
    (15, 1, |random| random.set_rule(Rule::NoStrangers)),
    (15, 1, |random| random.set_rule(Rule::TenantClosed)),
    (15, 2, |random| random.set_rule(Rule::TenantSealed)),
    (15, 2, |random| random.set_rule_for(Rule::BlockListed)),
    (15, 2, |random| random.set_rule_for(Rule::Banned)),
    (20, 2, |random| random.set_rule_for(Rule::ScriptRefusesEntry)),
    (10, 2, |random| random.set_rule(Rule::ScriptReservesNickname)),
    (10, 1, |random| random.set_rule_for(Rule::ScriptRefusesRoomMessages)),
    (10, 1, |random| random.set_rule_for(Rule::ScriptRefusesSending)),
    (10, 1, |random| random.set_rule(Rule::ScriptRequiresClaim)),
    (15, 1, |random| random.set_rule(Rule::ScriptAsksService)),
    (10, 1, |random| random.set_rule(Rule::ScriptMasksFormattedText)),
    (15, 2, |random| random.set_rule_for(Rule::ScriptRequiresContact)),
    (35, 1, |random| Action::Restart { is_crash: random.chance(50) }),
    (50, 1, |_| Action::Wait),
    (60, 5, |random| Action::Chat { by: random.sender(), to: random.person(), content: random.content() }),
    (25, 2, |random| Action::RequestContact { by: random.device(), to: random.person() }),
    (20, 2, |random| Action::ChatDuringPushOutage {
        by: random.device(),
        to: random.person(),
        is_blocked: random.chance(60),
    }),
    (25, 2, |random| Action::SendPresence { by: random.device(), to: random.device() }),
    (25, 2, |random| Action::Call { by: random.device(), to: random.device() }),
    (40, 2, |random| Action::MarkChatRead {
        by: random.device(),
        with: random.person(),
        has_no_store_hint: random.chance(50),
    }),
    (20, 3, |random| Action::MuteChat {
        by: random.device(),
        with: random.person(),
        is_on: random.chance(60),
    }),
    (20, 2, |random| Action::DeleteChat { by: random.device(), with: random.person() }),
    (10, 1, |random| Action::Announce(random.person())),
    (80, 2, |random| Action::MarkAnnouncementRead(random.device())),
    (90, 20, |random| {
        let (by, owner) = random.own_or_operator();
        Action::CreateRoom { by, room: random.room(), owner }
    }),
    (20, 1, |random| Action::DestroyRoom { by: random.actor(), room: random.room() }),
    (70, 4, |random| {
        let setting = random.setting();
        Action::Configure { by: random.actor(), room: random.room(), setting, is_on: random.chance(60) }
    }),
    (25, 1, |random| Action::NameRoom { by: random.actor(), room: random.room() }),
    (80, 5, |random| {
        use Affiliation::{Admin, Member, None, Outcast, Owner};
        let affiliation = random.pick(&[Outcast, None, None, Member, Member, Member, Admin, Owner]);
        Action::Affiliate { by: random.actor(), room: random.room(), person: random.person(), affiliation }
    }),
    (40, 4, |random| {
        use Affiliation::{Admin, Member, None, Owner};
        Action::Declare {
            room: random.room(),
            person: random.person(),
            affiliation: random.pick(&[None, Member, Member, Member, Admin, Owner]),
            removes_others: random.chance(20),
            keeps_bans: random.chance(50),
        }
    }),
    (15, 1, |random| {
        let domain = random.person().domain();
        Action::BanDomain { by: random.actor(), room: random.room(), domain, is_on: random.chance(50) }
    }),
    (80, 8, |random| Action::Join {
        by: random.device(),
        room: random.room(),
        has_password: random.chance(60),
    }),
    (50, 2, |random| Action::Leave { by: random.device(), room: random.room() }),
    (30, 3, |random| Action::ChangeNickname {
        by: random.device(),
        room: random.room(),
        is_reserved: random.chance(50),
    }),
    (60, 4, |random| Action::Subscribe {
        by: random.device(),
        room: random.room(),
        has_password: random.chance(60),
    }),
    (40, 6, |random| Action::SubscribeOther {
        by: random.device(),
        room: random.room(),
        person: random.person(),
    }),
    (30, 2, |random| Action::Unsubscribe { by: random.device(), room: random.room() }),
    (25, 3, |random| Action::Kick { by: random.device(), room: random.room(), person: random.person() }),
    (25, 4, |random| Action::Mute {
        by: random.device(),
        room: random.room(),
        person: random.person(),
        is_on: random.chance(70),
    }),
    (85, 10, |random| Action::Say { by: random.device(), room: random.room(), content: random.content() }),
    (35, 5, |random| Action::Mention { by: random.device(), room: random.room(), person: random.person() }),
    (40, 2, |random| Action::Post(random.room())),
    (15, 2, |random| Action::SubscribeByApi { account: random.person(), room: random.room() }),
    (15, 1, |random| Action::UnsubscribeByApi { account: random.person(), room: random.room() }),
    (20, 3, |random| Action::SayByApi { account: random.person(), room: random.room() }),
    (50, 2, |random| Action::FloodAndLeave { by: random.device(), room: random.room() }),
    (8, 5, |random| Action::VisitWhileCatchingUp { device: random.device(), room: random.room() }),
    (30, 2, |random| Action::SetSubject { by: random.device(), room: random.room() }),
    (35, 5, |random| Action::PrivateMessage {
        by: random.device(),
        room: random.room(),
        to: random.person(),
    }),
    (35, 4, |random| Action::Invite { by: random.device(), room: random.room(), person: random.person() }),
    (30, 2, |random| Action::Retract { by: random.actor(), room: random.room() }),
    (30, 2, |random| Action::RetractOwn { by: random.device(), room: random.room() }),
    (30, 2, |random| Action::MarkRoomRead { by: random.device(), room: random.room() }),
    (35, 3, |random| {
        let access = random.pick(&[AccessModel::Open, AccessModel::Presence, AccessModel::Whitelist]);
        Action::ConfigureNode { node: random.node, access }
    }),
    (70, 3, |random| {
        let affiliation = random.pick(&[Affiliation::Outcast, Affiliation::None, Affiliation::Member]);
        Action::AffiliateAtNode { node: random.node, person: random.person(), affiliation }
    }),
    (80, 4, |random| Action::SubscribeToNode { by: random.device(), node: random.node }),
    (100, 6, |random| {
        let owner = random.node.owner;
        let anybody = random.device();
        let by = random.pick(&[Sender::Client(owner.desk()), Sender::Api(owner), Sender::Client(anybody)]);
        Action::Publish { by, node: random.node }
    }),
    (80, 3, |random| Action::ReadNode { by: random.device(), node: random.node }),
    (50, 2, |random| Action::ReadArchive {
        by: random.device(),
        of: random.person(),
        is_search: random.chance(30),
    }),
    (60, 3, |random| Action::ReadRoomArchive {
        by: random.device(),
        room: random.room(),
        is_search: random.chance(30),
    }),
    (30, 2, |random| Action::DiscoverRoom { by: random.device(), room: random.room() }),
    (25, 1, |random| Action::ListRooms {
        by: random.device(),
        room: random.room(),
        is_search: random.chance(50),
    }),
    (60, 3, |random| {
        let (by, account) = random.own_or_operator();
        Action::ListChats { by, account }
    }),
    (20, 1, |random| Action::ReadChat { account: random.person(), with: random.person() }),
    (40, 1, |random| Action::ExportAccount(random.person())),
    (30, 1, |random| Action::ExportRoom(random.room())),
    (30, 2, |random| Action::Report { by: random.device(), room: random.room(), author: random.person() }),
    (30, 2, |random| Action::ReadReports(random.person())),
    (10, 1, |random| Action::DismissReports(random.person())),
];

/// The kinds that have several steps, and so take no part in races.
const PLANS: &[(u64, usize, ActionFactory)] = &[
    (30, 4, |random| Action::Move { account: random.person(), to: random.placement() }),
    (20, 2, |random| Action::Sheet {
        rows: [(); 3].map(|()| random.chance(75).then(|| random.placement())),
        is_whole_list: random.chance(40),
    }),
];

/// The percentage of actions that are kept although the server has to refuse them.
const REFUSED_PERCENTAGE: u64 = 40;

pub(crate) struct Generator {
    state: u64,
    /// Each kind of this seed, as often as its weight says.
    kinds: Vec<ActionFactory>,
    people: Vec<Person>,
    rooms: Vec<Room>,
    node: Node,
}

impl Generator {
    pub(crate) fn new(seed: u64) -> Self {
        let node = Node { owner: Person::Alice, is_personal: true };
        let mut random =
            Self { state: seed, kinds: vec![|_| Action::Wait], people: Vec::new(), rooms: Vec::new(), node };
        // Some seeds combine many rules.
        let density = random.pick(&[1, 1, 2, 3]);
        random.add_kinds(KINDS, density);
        let room = random.pick(&[Room::Lounge, Room::Lounge, Room::Sales, Room::Club]);
        random.rooms = vec![room, room, room];
        if random.chance(30) {
            let other = random.pick(&Room::ALL);
            random.rooms.push(other);
        }
        let owner = if room == Room::Club { Person::Tina } else { Person::Alice };
        random.node = Node { owner, is_personal: random.chance(50) };
        random.people.push(owner);
        let count = random.pick(&[2, 3, 3, 4]);
        while random.people.len() < count {
            let person = random.pick(&Person::ALL);
            if !random.people.contains(&person) {
                random.people.push(person);
            }
        }
        random
    }

    pub(crate) fn with_plans(mut self) -> Self {
        self.add_kinds(PLANS, 1);
        self
    }

    fn add_kinds(&mut self, kinds: &[(u64, usize, ActionFactory)], density: u64) {
        for (percentage, weight, factory) in kinds {
            if self.chance(percentage * density) {
                self.kinds.extend(std::iter::repeat_n(*factory, *weight));
            }
        }
    }

    pub(crate) fn next_action(&mut self, model: &Model) -> Action {
        loop {
            let index = self.below(self.kinds.len());
            let action = self.kinds.get(index).unwrap()(self);
            if model.is_possible(action)
                && (model.verdict(action).is_possible() || self.chance(REFUSED_PERCENTAGE))
            {
                return action;
            }
        }
    }

    /// SplitMix64.
    fn next_number(&mut self) -> u64 {
        self.state = self.state.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.state ^ (self.state >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    pub(crate) fn below(&mut self, limit: usize) -> usize {
        (self.next_number() % limit as u64) as usize
    }

    pub(crate) fn chance(&mut self, percentage: u64) -> bool {
        self.next_number() % 100 < percentage
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        *choices.get(self.below(choices.len())).unwrap()
    }

    fn person(&mut self) -> Person {
        let index = self.below(self.people.len());
        *self.people.get(index).unwrap()
    }

    fn room(&mut self) -> Room {
        let index = self.below(self.rooms.len());
        *self.rooms.get(index).unwrap()
    }

    fn device(&mut self) -> Device {
        let person = self.person();
        Device { person, is_phone: person.is_local() && self.chance(35) }
    }

    fn actor(&mut self) -> Actor {
        if self.chance(25) { Actor::Operator } else { Actor::Client(self.device()) }
    }

    /// A person, and either one of the person's devices or the operator.
    fn own_or_operator(&mut self) -> (Actor, Person) {
        let actor = self.actor();
        (actor, actor.person().unwrap_or_else(|| self.person()))
    }

    fn sender(&mut self) -> Sender {
        let device = self.device();
        match self.below(10) {
            0 => Sender::Api(device.person),
            1 => Sender::Component(device.person),
            _ => Sender::Client(device),
        }
    }

    fn content(&mut self) -> Content {
        match self.below(16) {
            0 => Content::Correction,
            1 => Content::Reaction,
            2 => Content::DelayedText,
            3 => Content::DisguisedText,
            4 => Content::MaskedText,
            _ => Content::Text,
        }
    }

    fn setting(&mut self) -> Setting {
        use Setting::{
            HidesHistory, MembersOnly, Moderated, NonAnonymous, Password, Public, ReadOnly, SubscribesMembers,
        };
        let rare = self.pick(&[Public, Moderated, Password, NonAnonymous, ReadOnly]);
        self.pick(&[MembersOnly, SubscribesMembers, HidesHistory, rare, rare, rare])
    }

    fn placement(&mut self) -> Placement {
        let class = self.pick(&[None, None, Some(Class::Lower), Some(Class::Upper)]);
        Placement { is_in_sales: self.chance(60), class }
    }

    fn address(&mut self) -> Address {
        match self.below(8) {
            0 => Address::Domain(self.person().domain()),
            1 => Address::Room(self.room()),
            2 | 3 => Address::Occupant(self.room(), self.person()),
            _ => Address::Person(self.person()),
        }
    }

    fn set_rule(&mut self, rule: Rule) -> Action {
        Action::SetRule { rule, is_on: self.chance(50) }
    }

    fn set_rule_for(&mut self, rule: fn(Person) -> Rule) -> Action {
        let person = self.person();
        self.set_rule(rule(person))
    }
}
