//! Requests of operators to a remote domain, on whichever member its entity is: to show its connections, to connect,
//! and to disconnect.

use super::RemoteDomain;
use super::connections::served_domain;
use super::link::{Link, Open, State};
use crate::protocol::{
    Internal, Payload,
    remote::{self, AboutLinks, Connect, Links},
};
use stentor_engine::{Effects, Now, Reply};
use stentor_xmpp::{Condition, Stanza};

impl RemoteDomain {
    /// Answers an operator with the resulting state.
    pub(super) fn asked(&mut self, now: Now, request: &Stanza, effects: &mut Effects) -> Reply {
        let Some(asked) = AboutLinks::decode(request.payload().as_ref()) else { return Reply::NotFound };
        match &asked {
            AboutLinks::Connect(Connect { from })
                if !self.is_component() && !self.hosts.serves(self.domain.as_str()) =>
            {
                if !self.hosts.serves(from) {
                    let error = request.error_reply(Condition::ItemNotFound.into());
                    return error.map_or(Reply::NotFound, Reply::Answer);
                }
                let link = self.links.entry(from.as_str().into()).or_default();
                link.resume();
                if matches!(link.state, State::Idle) {
                    self.connect(from, effects);
                }
            }
            AboutLinks::Close(_) => {
                self.close_all(effects);
                let is_component = self.is_component();
                for link in self.links.values_mut() {
                    // A stream that the other server opened is still offered. Its messages would be sent there again.
                    if !is_component && matches!(&link.state, State::Open(Open { session: Some(_), .. })) {
                        continue;
                    }
                    link.give_up();
                    link.state = State::Idle;
                }
            }
            _ => {}
        }
        let is_component = self.is_component();
        let all = self.links.iter().map(|(from, link)| link.describe(now, served_domain(from), is_component));
        let mut all: Vec<_> = all.collect();
        // A component's link opens only with the first stanza for it.
        if is_component && !self.offers.is_empty() && all.iter().all(|link| link.state != "open") {
            all.push(remote::Link {
                state: "open".into(),
                ..Link::default().describe(now, self.domain.as_str(), true)
            });
        }
        Reply::Answer(request.result_reply(Some(&Links { all }.to_element())))
    }
}

impl Link {
    fn describe(&self, now: Now, from: &str, is_component: bool) -> remote::Link {
        let (state, under_way) = match &self.state {
            State::Idle => ("idle", 0),
            State::Connecting(_) => ("connecting", 0),
            State::Open(open) => ("open", open.under_way.len()),
            State::Pausing { .. } => ("away", 0),
        };
        let (seconds, why) = match &self.state {
            // Components connect by themselves.
            State::Pausing { until, why, .. } => (
                Some(until.saturating_sub(now.monotonic).div_ceil(1_000)).filter(|_| !is_component),
                why.text.as_deref().unwrap_or(why.condition.name()),
            ),
            _ => (None, ""),
        };
        let waiting = (self.waiting.len() + under_way) as u64;
        remote::Link { from: from.into(), state: state.into(), waiting, seconds, why: why.into() }
    }
}
