//! `stentor announce`: a message from the server to all accounts, or to those online.

use clap::Args;
use futures_util::future::join_all;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_entities::chores::{Announced, Announcement, Order};
use tokio::time::{Instant, sleep_until};

use crate::cli::{Failure, Terminal};
use crate::inputs::Domain;
use crate::limits::{ANNOUNCEMENT_BYTES_MAX, ANNOUNCEMENT_PAUSE};
use crate::walk::{Owners, Walk, note_failure};
use crate::{
    About, Answer, Caller, Context, ControlError, ControlErrorKind, Effect, Operation, Role, Target,
};

/// Send a message from the server to all accounts, or to those online
///
/// An account gets the same text only once in 24 hours. So you can repeat the command if it breaks off.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Announce {
    /// The text of the message
    #[schemars(extend("format" = "textarea"), example = &"The server restarts at 22:00 UTC.")]
    pub text: String,
    /// Send it only to the accounts of this domain
    #[arg(long)]
    pub host: Option<Domain>,
    /// Send it only to accounts that have a session now
    #[arg(long)]
    #[serde(default)]
    pub online: bool,
    /// Any word. With a new one, accounts get the same text again
    #[arg(long)]
    pub key: Option<String>,
}

/// The accounts that an announcement has reached.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Reach {
    /// Accounts that have it now.
    pub sent: u64,
    /// Accounts that had it already.
    pub repeated: u64,
    /// Accounts whose inbox is full.
    pub refused: u64,
    /// Accounts that did not answer. The server's log names them.
    pub failed: u64,
}

/// The text of a message from the server, with plain ends of lines. `what` names it in the error.
pub(super) fn checked(what: &str, text: &str) -> Answer<String> {
    let text = text.replace("\r\n", "\n");
    let is_refused =
        |it: char| (it.is_control() && !matches!(it, '\n' | '\t')) || matches!(it, '\u{fffe}' | '\u{ffff}');
    if text.trim().is_empty() || text.len() > ANNOUNCEMENT_BYTES_MAX || text.contains(is_refused) {
        let message = format!("{what} has 1 to {ANNOUNCEMENT_BYTES_MAX} bytes, and no control characters");
        return Err(ControlError::refused(message));
    }
    Ok(text)
}

impl Operation for Announce {
    const ABOUT: About = About::new("announce", Role::Administer, Effect::Changes).long();
    type Output = Reach;

    fn target(&self) -> Target {
        Target::filtered(self.host.as_deref().map(String::as_str))
            .detail(self.online.then(|| "online".to_owned()))
    }

    async fn run(self, context: &Context, caller: &Caller) -> Answer<Reach> {
        let scope = context.scope(self.host.as_ref(), caller)?;
        let text = checked("an announcement", &self.text)?;
        let order =
            Order::Announce(Announcement::new(text, self.key.as_deref().unwrap_or_default(), self.online));
        let mut walk =
            Walk::new(context, if self.online { Owners::Loaded } else { Owners::Accounts }, scope.as_deref());
        let mut reach = Reach::default();
        while let Some(accounts) = walk.next().await? {
            let earliest = Instant::now() + ANNOUNCEMENT_PAUSE * accounts.len() as u32;
            let answers =
                join_all(accounts.iter().map(|account| context.order(account, order.clone()))).await;
            for (account, answer) in accounts.iter().zip(answers) {
                match answer {
                    Ok(Some(Announced::Sent)) => reach.sent += 1,
                    Ok(Some(Announced::Repeated)) => reach.repeated += 1,
                    Ok(Some(Announced::Refused)) => reach.refused += 1,
                    Ok(Some(Announced::Offline) | None) => {}
                    Err(error) => note_failure(&mut reach.failed, account, &error)?,
                }
            }
            caller.report(format!("{} accounts have it", reach.sent + reach.repeated));
            sleep_until(earliest).await;
        }
        Ok(reach)
    }

    fn lines(&self, reach: &Reach) -> Vec<String> {
        let others = [
            (reach.repeated, "had it already"),
            (reach.refused, "inbox is full"),
            (reach.failed, "did not answer"),
        ];
        let others =
            others.iter().filter(|(count, _)| *count > 0).map(|(count, what)| format!("{what}: {count}"));
        [format!("accounts that got it: {}", reach.sent)].into_iter().chain(others).collect()
    }

    fn command(self, terminal: &mut Terminal) -> Result<(), Failure> {
        match terminal.show(&self)?.failed {
            0 => Ok(()),
            _ => {
                Err(Failure::new(ControlErrorKind::Fault, "some accounts did not answer: repeat the command"))
            }
        }
    }
}
