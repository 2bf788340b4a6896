//! Requests in an account's name. The account answers them as it answers its clients, so they have the same rules.

use stentor_engine::{Command, Reply};
use stentor_entities::protocol::{Internal, operators::OnBehalf};
use stentor_xml::Element;
use stentor_xmpp::{BareJid, Condition, IqType, Stanza};

use crate::{Answer, Context, ControlError, ControlErrorKind};

impl Context {
    /// Sends a request, and returns its result or its error.
    pub(crate) async fn exchange(&self, account: &BareJid, request: &Stanza) -> Answer<Stanza> {
        let (bytes, bytes_max) = (request.to_bytes(), self.config().limits.stanza_bytes_max);
        if bytes.len() as u64 > bytes_max {
            return Err(ControlError::refused(format!("a stanza has at most {bytes_max} bytes")));
        }
        let request = OnBehalf { xml: String::from_utf8_lossy(&bytes).into_owned() };
        match self.ask(account, Command::Request(request.to_iq())).await? {
            Reply::Answer(answer) => Ok(answer),
            _ => Err(ControlError::failed()),
        }
    }

    /// Sends a request to the account itself, or to `to`. Returns the payload of the result.
    pub(crate) async fn request_as(
        &self,
        (account, to): (&BareJid, Option<&BareJid>),
        kind: IqType,
        payload: &Element,
    ) -> Answer<Option<Element>> {
        let request = Stanza::iq(kind, "operator").with_to(to.unwrap_or(account).to_jid()).with(payload);
        let answer = self.exchange(account, &request).await?;
        let Some(error) = answer.error() else { return Ok(answer.payload()) };
        let kind = match error.condition {
            Condition::ItemNotFound => ControlErrorKind::NotFound,
            Condition::Conflict => ControlErrorKind::Conflict,
            Condition::InternalServerError => ControlErrorKind::Fault,
            _ => ControlErrorKind::Refused,
        };
        let named = || format!("{} refuses it: {}", to.unwrap_or(account), error.condition.name());
        Err(ControlError::new(kind, error.text.clone().unwrap_or_else(named)))
    }
}
