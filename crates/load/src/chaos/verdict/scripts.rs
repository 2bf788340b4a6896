//! The rules for the cluster's script: it refuses some messages, and numbers the others of each account.

use std::collections::HashMap;

use super::{CheckFindings, InvariantCheck};
use crate::chaos::history::{HostingSite, MessageDestination, RunHistory, TrackedMessage};

/// The script. A message's id ends with its number. The service's response is empty.
pub(crate) const SCRIPT: &str = r#"
local function number(message)
    return tonumber((message.id or ""):match("%-(%d+)$") or "")
end

local function ask_at(turn, message)
    if (number(message) or 0) % 10 == turn then pcall(ask, "chaos", message.id) end
end

function sent(message)
    if not number(message) then return end
    if number(message) % 50 == 7 then return refuse("It is the seventh.") end
    message:add(`<counted xmlns='urn:example:chaos' n='{count("sent")}'/>`)
    ask_at(3, message)
end

function received(message) ask_at(4, message) end

function room_message(message) ask_at(5, message) end
"#;

/// True if the message passes the script of its sender.
fn is_scripted(history: &RunHistory, message: &TrackedMessage) -> bool {
    history.has_script
        && history.topology.account_site(history.account_of(message.stream)) == HostingSite::Cluster
        && !matches!(message.to, MessageDestination::Node(_))
}

/// True if the script refuses the message with this number.
pub(super) fn is_rejected(history: &RunHistory, number: usize, message: &TrackedMessage) -> bool {
    is_scripted(history, message) && number % 50 == 7
}

/// Each message that the script accepts has one count, and its sender has no more counts than messages.
pub(super) fn check(history: &RunHistory, findings: &mut CheckFindings) {
    let mut counted = HashMap::new();
    let mut sent = HashMap::<usize, u64>::new();
    for (number, message) in
        history.messages.iter().enumerate().filter(|(_, message)| is_scripted(history, message))
    {
        let mut expect = |holds, what: &str| {
            findings.expect(InvariantCheck::Scripts, holds, Some(number), || what.to_owned())
        };
        if is_rejected(history, number, message) {
            expect(message.arrivals.is_empty(), "it was delivered, and the script refuses it");
            continue;
        }
        let account = history.account_of(message.stream);
        // A message that was refused later counts anew if its client sends it again.
        *sent.entry(account).or_default() +=
            if message.errors.is_empty() { 1 } else { 1 + message.resent.len() as u64 };
        for arrival in &message.arrivals {
            expect(arrival.count.is_some(), "it lacks the script's change");
            let other = arrival.count.and_then(|count| counted.insert((account, count), number));
            expect(other.is_none_or(|other| other == number), "it has the count of another message");
        }
    }
    for ((account, count), number) in counted {
        let holds = Some(&count) <= sent.get(&account);
        findings.expect(InvariantCheck::Scripts, holds, Some(number), || {
            "its count is above its sender's messages".to_owned()
        });
    }
}
