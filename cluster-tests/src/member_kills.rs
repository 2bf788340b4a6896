//! Pairs of clients chat at members of a cluster while members are killed.

use crate::driver::ClientProgram;
use crate::scenario::{ChatParty, StepOutcome, leave, log_in, send_and_expect, subscribe_mutually};
use serde_json::json;
use std::thread;
use stentor_testkit::server::{TestCluster, TlsMode};

/// The first client of each pair connects to the first member, the second client to the second one. The third member
/// serves the account of the first client.
pub const MEMBERS: [&str; 3] = ["a", "b", "c"];

/// The number of account names that are tried until the wanted member serves one. Each member serves about a third of
/// the accounts.
const ATTEMPTS_MAX: u32 = 64;

/// The name of a client, and its program.
pub type NamedClient<'a> = (&'static str, &'a ClientProgram);

/// The steps of a pair, each with its outcome.
pub type StepResults = Vec<(&'static str, StepOutcome)>;

struct ClientPair {
    /// The localpart of the first client's account.
    account: String,
    sides: [ChatParty; 2],
    results: StepResults,
}

/// Runs the scenario for all pairs at the same time, because each killed member affects all of them. Returns the
/// steps of each pair with their outcomes.
///
/// # Errors
/// A client does not start, or the cluster does not reach a state that the scenario needs.
pub fn run_scenario(
    cluster: &mut TestCluster,
    pairs: &[(NamedClient<'_>, NamedClient<'_>)],
) -> Result<Vec<StepResults>, String> {
    let [member_a, member_b, member_c] = MEMBERS;
    let start = |(first, second): &(NamedClient<'_>, NamedClient<'_>)| -> Result<ClientPair, String> {
        let account = account_at(cluster, &format!("{}-with-{}", first.0, second.0), member_c)?;
        let other = format!("{}-with-{}", second.0, first.0);
        let one = ChatParty::start(cluster, first.0, first.1, &account, TlsMode::Starttls)?;
        let other = ChatParty::start(cluster, second.0, second.1, &other, TlsMode::Direct)?;
        Ok(ClientPair { account, sides: [one, other], results: Vec::new() })
    };
    let mut pairs = pairs.iter().map(start).collect::<Result<Vec<_>, _>>()?;
    run_step(&mut pairs, "log in", log_in);
    run_step(&mut pairs, "befriend", subscribe_mutually);
    run_step(&mut pairs, "chat before a member dies", |a, b| {
        exchange(a, b)?;
        // A client sends a message again if it has not received the acknowledgement, and then the message arrives
        // twice. So this waits until the server has responded.
        a.wait_until_handled().map(|()| StepOutcome::Passed)
    });
    let elsewhere = cluster.client_address(member_b, TlsMode::Starttls);
    run_step(&mut pairs, "chat as a member dies", |a, b| {
        // No client may try to connect to the killed member: profanity gives up its stream if a connection is
        // refused.
        a.proxy.pause_new_connections();
        a.proxy.redirect(elsewhere);
        send_in_flight(a, b)
    });
    cluster.kill(member_a);
    run_step(&mut pairs, "the first resumes at another member", resume);
    cluster.wait_until_stable(&[member_b, member_c])?;
    for pair in &pairs {
        if cluster.locate(member_b, &pair.account)? != member_c {
            return Err(format!("{} is no longer at {member_c}, which lives", pair.account));
        }
    }
    run_step(&mut pairs, "chat as another member dies", |a, b| exchange(a, b).map(|()| StepOutcome::Passed));
    cluster.kill(member_c);
    run_step(&mut pairs, "both go on without the member of the first's account", |a, b| {
        exchange(a, b)?;
        expect_all_delivered(a, b).map(|()| StepOutcome::Passed)
    });
    run_step(&mut pairs, "leave", leave);
    Ok(pairs.into_iter().map(|pair| pair.results).collect())
}

/// Runs one step for all pairs at the same time, except those that have already failed.
fn run_step(
    pairs: &mut [ClientPair],
    name: &'static str,
    step: impl Fn(&mut ChatParty, &mut ChatParty) -> Result<StepOutcome, String> + Sync,
) {
    let step = &step;
    thread::scope(|scope| {
        for ClientPair { sides: [a, b], results, .. } in pairs {
            if results.iter().any(|(_, outcome)| matches!(outcome, StepOutcome::Failed(_))) {
                continue;
            }
            scope.spawn(move || {
                let outcome = step(a, b).unwrap_or_else(|reason| StepOutcome::failed(reason, a, b));
                results.push((name, outcome));
            });
        }
    });
}

/// Both clients send messages, and nothing waits for their arrival. If the first client cannot resume its stream,
/// nothing is sent: such messages may be lost with the connection.
fn exchange(a: &mut ChatParty, b: &mut ChatParty) -> Result<(), String> {
    if a.skip_if_unsupported("resume").is_some() {
        return Ok(());
    }
    (0..5).try_for_each(|_| {
        b.send(a, "around the death")?;
        a.send(b, "around the death")
    })
}

/// Both clients send messages. The server may or may not have handled them when the member is killed.
fn send_in_flight(a: &mut ChatParty, b: &mut ChatParty) -> Result<StepOutcome, String> {
    if let Some(skipped) = a.skip_if_unsupported("resume") {
        return Ok(skipped);
    }
    if a.skip_if_unsupported("send offline").is_none() {
        exchange(a, b)?;
        a.flush()?;
    } else {
        // This client cannot send while it has no connection, so only the other one sends.
        (0..5).try_for_each(|_| b.send(a, "around the death"))?;
    }
    Ok(StepOutcome::Passed)
}

/// The first client, whose member was killed, continues at another member.
fn resume(a: &mut ChatParty, b: &mut ChatParty) -> Result<StepOutcome, String> {
    a.expect(json!({"event": "disconnected"}))?;
    if let Some(skipped) = a.skip_if_unsupported("resume") {
        a.proxy.restore();
        a.expect(json!({"event": "online"}))?;
        return expect_all_delivered(a, b).map(|()| skipped);
    }
    (0..5).try_for_each(|_| b.send(a, "while away"))?;
    b.wait_until_handled()?;
    // The first client sends nothing before it has resumed its stream: slixmpp would send that before the stanzas
    // that it has to send again.
    a.proxy.restore();
    a.expect(json!({"event": "resumed"}))?;
    expect_all_delivered(a, b).map(|()| StepOutcome::Passed)
}

/// Checks that each client has received all messages of the other, once and in order, and that further messages
/// arrive.
fn expect_all_delivered(a: &mut ChatParty, b: &mut ChatParty) -> Result<(), String> {
    a.expect_all_from(b)?;
    b.expect_all_from(a)?;
    send_and_expect(a, b, &["with fewer members"])?;
    send_and_expect(b, a, &["with fewer members"])
}

/// Finds a localpart whose account is served by `member`.
fn account_at(cluster: &TestCluster, name: &str, member: &str) -> Result<String, String> {
    for number in 0..ATTEMPTS_MAX {
        let localpart = format!("{name}-{number}");
        if cluster.locate(member, &localpart)? == member {
            return Ok(localpart);
        }
    }
    Err(format!("none of {ATTEMPTS_MAX} accounts is served by {member}"))
}
