//! Pairs of clients chat at members of a cluster while members are killed.

use crate::driver::Program;
use crate::scenario::{Outcome, Side, befriend, leave, log_in, say};
use serde_json::json;
use std::thread;
use stentor_testkit::server::{Cluster, Tls};

/// The first client of each pair connects to the first member, the second client to the second one. The third member
/// serves the account of the first client.
pub const MEMBERS: [&str; 3] = ["a", "b", "c"];

/// The number of account names that are tried until the wanted member serves one. Each member serves about a third of
/// the accounts.
const TRIES: u32 = 64;

/// The name of a client, and its program.
pub type Client<'a> = (&'static str, &'a Program);

/// The steps of a pair, each with its outcome.
pub type Told = Vec<(&'static str, Outcome)>;

struct Pair {
    /// The localpart of the first client's account.
    account: String,
    sides: [Side; 2],
    told: Told,
}

/// Runs the scenario for all pairs at the same time, because each killed member affects all of them. Returns the
/// steps of each pair with their outcomes.
///
/// # Errors
/// A client does not start, or the cluster does not reach a state that the scenario needs.
pub fn play(cluster: &mut Cluster, pairs: &[(Client<'_>, Client<'_>)]) -> Result<Vec<Told>, String> {
    let [member_a, member_b, member_c] = MEMBERS;
    let start = |(first, second): &(Client<'_>, Client<'_>)| -> Result<Pair, String> {
        let account = account_at(cluster, &format!("{}-with-{}", first.0, second.0), member_c)?;
        let other = format!("{}-with-{}", second.0, first.0);
        let one = Side::start(cluster, first.0, first.1, &account, Tls::Starttls)?;
        let other = Side::start(cluster, second.0, second.1, &other, Tls::Direct)?;
        Ok(Pair { account, sides: [one, other], told: Vec::new() })
    };
    let mut pairs = pairs.iter().map(start).collect::<Result<Vec<_>, _>>()?;
    each(&mut pairs, "log in", log_in);
    each(&mut pairs, "befriend", befriend);
    each(&mut pairs, "chat before a member dies", |a, b| {
        exchange(a, b)?;
        // A client sends a message again if it has not received the acknowledgement, and then the message arrives
        // twice. So this waits until the server has answered.
        a.is_handled().map(|()| Outcome::Passed)
    });
    let elsewhere = cluster.address_of(member_b, Tls::Starttls);
    each(&mut pairs, "chat as a member dies", |a, b| {
        // No client may try to connect to the killed member: profanity gives up its stream if a connection is
        // refused.
        a.proxy.hold();
        a.proxy.redirect(elsewhere);
        under_way(a, b)
    });
    cluster.kill(member_a);
    each(&mut pairs, "the first resumes at another member", resume);
    cluster.settled(&[member_b, member_c])?;
    for pair in &pairs {
        if cluster.locate(member_b, &pair.account)? != member_c {
            return Err(format!("{} is no longer at {member_c}, which lives", pair.account));
        }
    }
    each(&mut pairs, "chat as another member dies", |a, b| exchange(a, b).map(|()| Outcome::Passed));
    cluster.kill(member_c);
    each(&mut pairs, "both go on without the member of the first's account", |a, b| {
        exchange(a, b)?;
        have_all(a, b).map(|()| Outcome::Passed)
    });
    each(&mut pairs, "leave", leave);
    Ok(pairs.into_iter().map(|pair| pair.told).collect())
}

/// Runs one step for all pairs at the same time, except those that have already failed.
fn each(
    pairs: &mut [Pair],
    name: &'static str,
    step: impl Fn(&mut Side, &mut Side) -> Result<Outcome, String> + Sync,
) {
    let step = &step;
    thread::scope(|scope| {
        for Pair { sides: [a, b], told, .. } in pairs {
            if told.iter().any(|(_, outcome)| matches!(outcome, Outcome::Failed(_))) {
                continue;
            }
            scope.spawn(move || {
                let outcome = step(a, b).unwrap_or_else(|reason| Outcome::failed(reason, a, b));
                told.push((name, outcome));
            });
        }
    });
}

/// Both clients send messages, and nothing waits for their arrival. If the first client cannot resume its stream,
/// nothing is sent: such messages may be lost with the connection.
fn exchange(a: &mut Side, b: &mut Side) -> Result<(), String> {
    if a.lacks("resume").is_some() {
        return Ok(());
    }
    (0..5).try_for_each(|_| {
        b.send(a, "around the death")?;
        a.send(b, "around the death")
    })
}

/// Both clients send messages. The server may or may not have handled them when the member is killed.
fn under_way(a: &mut Side, b: &mut Side) -> Result<Outcome, String> {
    if let Some(lack) = a.lacks("resume") {
        return Ok(lack);
    }
    if a.lacks("send offline").is_none() {
        exchange(a, b)?;
        a.flush()?;
    } else {
        // This client cannot send while it has no connection, so only the other one sends.
        (0..5).try_for_each(|_| b.send(a, "around the death"))?;
    }
    Ok(Outcome::Passed)
}

/// The first client, whose member was killed, continues at another member.
fn resume(a: &mut Side, b: &mut Side) -> Result<Outcome, String> {
    a.expect(json!({"event": "disconnected"}))?;
    if let Some(lack) = a.lacks("resume") {
        a.proxy.restore();
        a.expect(json!({"event": "online"}))?;
        return have_all(a, b).map(|()| lack);
    }
    (0..5).try_for_each(|_| b.send(a, "while away"))?;
    b.is_handled()?;
    // The first client sends nothing before it has resumed its stream: slixmpp would send that before the stanzas
    // that it has to send again.
    a.proxy.restore();
    a.expect(json!({"event": "resumed"}))?;
    have_all(a, b).map(|()| Outcome::Passed)
}

/// Checks that each client has received all messages of the other, once and in order, and that further messages
/// arrive.
fn have_all(a: &mut Side, b: &mut Side) -> Result<(), String> {
    a.has_all(b)?;
    b.has_all(a)?;
    say(a, b, &["with fewer members"])?;
    say(b, a, &["with fewer members"])
}

/// Finds a localpart whose account is served by `member`.
fn account_at(cluster: &Cluster, name: &str, member: &str) -> Result<String, String> {
    for number in 0..TRIES {
        let localpart = format!("{name}-{number}");
        if cluster.locate(member, &localpart)? == member {
            return Ok(localpart);
        }
    }
    Err(format!("none of {TRIES} accounts is served by {member}"))
}
