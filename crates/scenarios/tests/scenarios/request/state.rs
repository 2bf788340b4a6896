//! The state in which a scenario starts. The first byte of an input chooses it.

use super::scenario::FuzzScenario;
use std::cell::RefCell;
use std::collections::BTreeMap;
use stentor_xmpp::Stanza;

/// Maximum number of uses of one scenario. Its clients acknowledge nothing, so their streams end at some point.
const USES_MAX: u32 = 64;

#[derive(Clone, Copy)]
pub(crate) struct FuzzSetup(pub(crate) u8);

thread_local! {
    /// Scenarios that no input has changed, with the number of their uses.
    static UNCHANGED: RefCell<BTreeMap<u8, (FuzzScenario, u32)>> = RefCell::default();
    /// A request for the roster, and available presence.
    static INITIAL_STANZAS: [Stanza; 2] = [ROSTER_GET, "<presence/>"].map(|xml| Stanza::parse(xml).unwrap());
}

const ROSTER_GET: &str = "<iq type='get' id='roster'><query xmlns='jabber:iq:roster'/></iq>";

pub(crate) fn roster_get() -> Stanza {
    INITIAL_STANZAS.with(|stanzas| stanzas[0].clone())
}

impl FuzzSetup {
    /// Alice has a roster and an offline message.
    const HAS_HISTORY: u8 = 0x01;
    /// Alice's client has requested the roster.
    const IS_INTERESTED: u8 = 0x02;
    const IS_AVAILABLE: u8 = 0x04;
    const IS_MANAGED: u8 = 0x08;
    /// A second client of Alice is available, and one of Bob.
    const HAS_OTHER_CLIENTS: u8 = 0x10;
    /// Alice's host does not keep messages.
    const IS_IN_MEMORY: u8 = 0x20;
    const IS_CLUSTERED: u8 = 0x80;

    fn is(self, flag: u8) -> bool {
        self.0 & flag != 0
    }

    /// The domain of Alice's account.
    pub(crate) fn domain(self) -> &'static str {
        if self.is(Self::IS_IN_MEMORY) { "memory.example" } else { "a.example" }
    }

    /// Runs an input in a scenario. An unchanged scenario is reused, because building a new one takes longer than
    /// most inputs.
    pub(crate) fn play(self, input: impl FnOnce(&mut FuzzScenario)) {
        let kept = UNCHANGED.with_borrow_mut(|unchanged| unchanged.remove(&self.0));
        let (mut scenario, uses) = kept.unwrap_or_else(|| (self.scenario(), 0));
        input(&mut scenario);
        if !scenario.is_changed && uses < USES_MAX {
            UNCHANGED.with_borrow_mut(|unchanged| unchanged.insert(self.0, (scenario, uses + 1)));
        }
    }

    /// Builds a new scenario. Client 0 is the client of Alice that sends.
    fn scenario(self) -> FuzzScenario {
        let mut scenario =
            FuzzScenario::new(self.domain(), self.is(Self::HAS_HISTORY), self.is(Self::IS_CLUSTERED));
        let mut jids = vec![format!("alice@{}/x", self.domain())];
        if self.is(Self::HAS_OTHER_CLIENTS) {
            jids.extend([format!("alice@{}/y", self.domain()), "bob@b.example/x".to_owned()]);
        }
        for jid in &jids {
            scenario.connects(jid);
        }
        if self.is(Self::IS_MANAGED) {
            scenario.enables(0);
        }
        if self.is(Self::IS_INTERESTED) {
            scenario.sends(0, roster_get());
        }
        for index in usize::from(!self.is(Self::IS_AVAILABLE))..jids.len() {
            scenario.sends(index, INITIAL_STANZAS.with(|stanzas| stanzas[1].clone()));
        }
        for client in scenario.clients.iter_mut() {
            client.got.clear();
        }
        scenario.is_written = false;
        scenario.is_changed = false;
        scenario
    }
}
