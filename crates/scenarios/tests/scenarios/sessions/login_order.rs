//! Generated stories in which two devices come and go while their account moves and its store is slow. Each stream gets
//! the chats to its account and to its own address in order, whether they are stored or live.

use proptest::prelude::*;
use std::collections::BTreeSet;
use stentor_scenarios::Scenario;

const ACCOUNT: &str = "ann@a.example";
const DEVICES: [&str; 2] = ["ann@a.example/phone", "ann@a.example/laptop"];
const BOB: &str = "bob@a.example/desk";

#[derive(Clone, Copy, Debug)]
enum Step {
    /// To a device, or to the account.
    Chat(Option<usize>),
    Device(usize, DeviceStep),
    /// The store has several readers, so results can overtake each other.
    FinishQueries {
        is_reversed: bool,
    },
    Takeover,
    Handover,
    Reload,
    /// All servers die, and start again.
    Crash,
    /// Three seconds pass. Each device has sent its presence in time, or has given up its stream.
    Wait,
}

#[derive(Clone, Copy, Debug)]
enum DeviceStep {
    /// The next of: a login or a resumption, the first presence, the request for carbons, an acknowledgement.
    Continue,
    Read,
    /// The connection breaks, and the unread stanzas are lost.
    LoseConnection,
    /// The same, without the server's notice.
    Vanish,
    /// The device forgets its stream, and logs in again.
    Restart,
    Close,
}

#[derive(Default)]
struct Device {
    is_connected: bool,
    stream: Option<Stream>,
}

#[derive(Default)]
struct Stream {
    has_presence: bool,
    /// The first chat that was sent after the request for carbons.
    carbons_from: Option<usize>,
    handled: u32,
    chats: BTreeSet<usize>,
    /// The chats that were acknowledged before this stream began.
    settled_before: BTreeSet<usize>,
    latest_chat: usize,
}

struct Story {
    scenario: Scenario,
    devices: [Device; 2],
    /// The recipient of each chat.
    chats: Vec<Option<usize>>,
    read: BTreeSet<usize>,
    acknowledged: BTreeSet<usize>,
    /// The chats whose acknowledgement a fault may have lost. `docs/protocol.md` lets these come again.
    repeatable: BTreeSet<usize>,
}

impl Story {
    fn play(steps: impl IntoIterator<Item = Step>) {
        let mut scenario = Scenario::clustered(&[BOB]).without_golden_files();
        scenario.account(ACCOUNT);
        scenario.finishes_queries(false);
        let mut story = Self {
            scenario,
            devices: Default::default(),
            chats: Vec::new(),
            read: BTreeSet::new(),
            acknowledged: BTreeSet::new(),
            repeatable: BTreeSet::new(),
        };
        for step in steps {
            story.take(step);
        }
        story.finish();
    }

    fn take(&mut self, step: Step) {
        if matches!(step, Step::Takeover | Step::Reload | Step::Crash) {
            self.repeatable.clone_from(&self.acknowledged);
        }
        match step {
            Step::Chat(device) => {
                let to = device.map_or(ACCOUNT, |device| DEVICES[device]);
                let number = self.chats.len();
                self.chats.push(device);
                self.scenario
                    .sends(BOB, &format!("<message to='{to}' type='chat'><body>{number}</body></message>"));
            }
            Step::Device(device, step) => self.act(device, step),
            Step::FinishQueries { is_reversed } => self.scenario.finishes_queries(is_reversed),
            Step::Takeover => self.change_owner(Scenario::moves),
            Step::Handover => self.change_owner(Scenario::hands_over),
            Step::Reload => self.scenario.reloads(ACCOUNT),
            Step::Crash => {
                self.scenario.restarts();
                self.scenario.moves(ACCOUNT);
                self.scenario.gathered(ACCOUNT);
                self.scenario.clients.clear();
                self.scenario.connects(BOB);
                self.devices = Default::default();
            }
            Step::Wait => {
                for index in 0..DEVICES.len() {
                    let device = &self.devices[index];
                    match device.stream.as_ref().is_some_and(|stream| !stream.has_presence) {
                        true if device.is_connected => self.act(index, DeviceStep::Continue),
                        true => self.devices[index] = Device::default(),
                        false => {}
                    }
                }
                self.scenario.advance_time(3);
            }
        }
    }

    fn change_owner(&mut self, change: fn(&mut Scenario, &str)) {
        // The next owner's clock is behind.
        self.scenario.now.monotonic += 500;
        change(&mut self.scenario, ACCOUNT);
        for jid in DEVICES {
            if self.scenario.clients.get(jid).is_some_and(|client| client.attachment.is_some()) {
                self.scenario.attaches(jid);
            }
        }
        self.scenario.gathered(ACCOUNT);
    }

    fn act(&mut self, index: usize, step: DeviceStep) {
        let (jid, device) = (DEVICES[index], &mut self.devices[index]);
        match (step, &mut device.stream, device.is_connected) {
            (DeviceStep::Restart, ..) | (DeviceStep::Continue, None, _) => self.log_in(index),
            (DeviceStep::Continue, Some(stream), false) => {
                self.scenario.take(jid);
                self.scenario.vanishes(jid);
                self.scenario.resumes(jid, stream.handled);
                self.acknowledged.extend(&stream.chats);
                device.is_connected = true;
                if self.scenario.clients[jid].attachment.is_none() {
                    self.log_in(index);
                }
            }
            (_, None, _) | (_, _, false) => {}
            (DeviceStep::Continue, Some(stream), true) if !stream.has_presence => {
                stream.has_presence = true;
                self.scenario.sends(jid, "<presence/>");
            }
            (DeviceStep::Continue, Some(stream), true) if stream.carbons_from.is_none() => {
                stream.carbons_from = Some(self.chats.len());
                self.scenario.sends(jid, "<iq type='set' id='c'><enable xmlns='urn:xmpp:carbons:2'/></iq>");
            }
            (DeviceStep::Continue, Some(stream), true) => {
                self.scenario.acks(jid, stream.handled);
                self.acknowledged.extend(&stream.chats);
            }
            (DeviceStep::Read, ..) => self.read(index),
            (DeviceStep::LoseConnection, ..) => {
                self.scenario.loses_connection(jid);
                device.is_connected = false;
            }
            (DeviceStep::Vanish, ..) => device.is_connected = false,
            (DeviceStep::Close, ..) => {
                self.scenario.closes(jid);
                *device = Device::default();
            }
        }
    }

    fn log_in(&mut self, index: usize) {
        self.scenario.connects(DEVICES[index]);
        self.scenario.enables_sm(DEVICES[index], true);
        let stream = Stream { settled_before: self.acknowledged.clone(), ..Stream::default() };
        self.devices[index] = Device { is_connected: true, stream: Some(stream) };
    }

    fn read(&mut self, index: usize) {
        let stream = self.devices[index].stream.as_mut().unwrap();
        for xml in self.scenario.take(DEVICES[index]).iter().filter(|xml| xml.starts_with('<')) {
            stream.handled += 1;
            let Some((_, body)) = xml.split_once("<body>") else { continue };
            let number: usize = body.split_once('<').unwrap().0.parse().unwrap();
            self.read.insert(number);
            // Without carbons, a chat to the other device is passed on only when that one turns out to be gone.
            let is_copied = stream.carbons_from.is_some_and(|first| number >= first);
            let is_repeat = stream.settled_before.contains(&number) && self.repeatable.contains(&number);
            let is_first = stream.chats.insert(number) && !is_repeat;
            if is_first && (is_copied || self.chats[number].is_none_or(|device| device == index)) {
                assert!(
                    number >= stream.latest_chat,
                    "{} got {number} after {}",
                    DEVICES[index],
                    stream.latest_chat
                );
                stream.latest_chat = number;
            }
        }
    }

    /// Both devices come online, and read everything.
    fn finish(&mut self) {
        for _ in 0..6 {
            for index in 0..DEVICES.len() {
                self.act(index, DeviceStep::Continue);
                self.scenario.finishes_queries(false);
                self.read(index);
            }
        }
        assert_eq!(self.read.len(), self.chats.len(), "a chat is lost");
    }
}

fn steps() -> impl Strategy<Value = Step> {
    let device_step = prop_oneof![
        8 => Just(DeviceStep::Continue),
        2 => Just(DeviceStep::Read),
        2 => Just(DeviceStep::LoseConnection),
        1 => Just(DeviceStep::Vanish),
        1 => Just(DeviceStep::Restart),
        1 => Just(DeviceStep::Close),
    ];
    prop_oneof![
        5 => prop::option::weighted(0.6, 0..DEVICES.len()).prop_map(Step::Chat),
        15 => (0..DEVICES.len(), device_step).prop_map(|(device, step)| Step::Device(device, step)),
        3 => any::<bool>().prop_map(|is_reversed| Step::FinishQueries { is_reversed }),
        1 => Just(Step::Takeover),
        1 => Just(Step::Handover),
        1 => Just(Step::Reload),
        1 => Just(Step::Crash),
        1 => Just(Step::Wait),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn each_stream_gets_its_chats_in_order(steps in prop::collection::vec(steps(), 0..50)) {
        Story::play(steps);
    }
}

/// The first chats stay in the log for the slow laptop, and only the account's memory says that the phone has them.
#[test]
fn acknowledged_chat_does_not_follow_a_newer_one_after_a_handover() {
    let [phone, laptop] = [0, 1].map(|device| Step::Device(device, DeviceStep::Continue));
    let [read, restart] = [DeviceStep::Read, DeviceStep::Restart].map(|step| Step::Device(0, step));
    let (to_account, to_phone) = (Step::Chat(None), Step::Chat(Some(0)));
    let both_online = [phone, phone, to_account, laptop, phone, laptop];
    Story::play(both_online.into_iter().chain([to_account, read, phone, restart, to_phone, Step::Handover]));
}
