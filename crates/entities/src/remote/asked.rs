//! Requests of operators to a remote domain, on whichever member its entity is: to show its connections, to connect,
//! and to disconnect.

use super::RemoteDomain;
use super::connections::served_domain;
use super::link::{Link, Open, State};
use stentor_engine::{Effects, Now, Reply};
use stentor_xml::ElementBuilder;
use stentor_xmpp::{Condition, Stanza, ns};

impl RemoteDomain {
    /// Answers `<show/>`, `<connect from=''/>` or `<close/>` with the resulting state.
    pub(super) fn asked(&mut self, now: Now, request: &Stanza, effects: &mut Effects) -> Reply {
        let Some(payload) = request.payload() else { return Reply::NotFound };
        match payload.name() {
            "connect" if !self.is_component() && !self.hosts.serves(self.domain.as_str()) => {
                let from = payload.attribute("from").filter(|from| self.hosts.serves(from));
                let Some(from) = from else {
                    let error = request.error_reply(Condition::ItemNotFound.into());
                    return error.map_or(Reply::NotFound, Reply::Answer);
                };
                let link = self.links.entry(from.into()).or_default();
                link.resume();
                if matches!(link.state, State::Idle) {
                    self.connect(from, effects);
                }
            }
            "close" => {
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
        let links = ElementBuilder::new("links", ns::STENTOR_DOMAINS);
        let links = self
            .links
            .iter()
            .fold(links, |links, (from, link)| link.describe(now, served_domain(from), is_component, links));
        Reply::Answer(request.result_reply(Some(&links.build())))
    }
}

impl Link {
    fn describe(&self, now: Now, from: &str, is_component: bool, links: ElementBuilder) -> ElementBuilder {
        let (state, under_way) = match &self.state {
            State::Idle => ("idle", 0),
            State::Connecting(_) => ("connecting", 0),
            State::Open(open) => ("open", open.under_way.len()),
            State::Pausing { .. } => ("away", 0),
        };
        let link = links.open("link", ns::STENTOR_DOMAINS).attr("from", from).attr("state", state);
        let waiting = (self.waiting.len() + under_way).to_string();
        let link = link.attr("waiting", waiting);
        match &self.state {
            State::Pausing { until, why, .. } => {
                let seconds = until.saturating_sub(now.monotonic).div_ceil(1_000);
                let why = why.text.as_deref().unwrap_or(why.condition.name());
                // Components connect by themselves.
                let link = if is_component { link } else { link.attr("seconds", seconds.to_string()) };
                link.text(why).close()
            }
            _ => link.close(),
        }
    }
}
