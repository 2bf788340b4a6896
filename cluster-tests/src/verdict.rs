//! Checks a failover by the report of the load.

use crate::accounts;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// A reconnection outcome: the client resumes its stream.
pub const RESUMED: &str = "resumed";
/// A reconnection outcome: the resumption fails, and the server reports the number of handled stanzas.
pub const FAILED: &str = "failed with h";

/// Checks that no message was lost, duplicated, reordered or changed. Also checks that exactly the accounts in
/// `expected` lost their connection, and reconnected with the given outcome. Contacts must have been notified once of
/// each client that stayed away, and of no other.
pub fn check_failover(report: &Value, expected: &BTreeMap<u32, &str>) -> Result<(), String> {
    let at = |pointer: &str| report.pointer(pointer).cloned().unwrap_or_default();
    let mut wrong = Vec::new();
    let mut check = |what: &str, expected: Value| {
        if at(what) != expected {
            wrong.push(format!("{what} is {}, not {expected}", at(what)));
        }
    };
    for fault in ["lost", "doubled", "out_of_order", "corrupted", "refused", "unacknowledged"] {
        check(&format!("/check/{fault}"), json!(0));
    }
    check("/check/received", at("/check/sent"));
    check("/failed_logins", json!(0));
    check("/errors", json!({}));
    check("/failover/affected", json!(expected.len()));
    check("/failover/connections_lost", json!(expected.len()));
    for count in ["failed_without_h", "impossible_h"] {
        check(&format!("/failover/{count}"), json!(0));
    }
    for counter in ["away/never", "away/repeatedly", "of_resumed", "of_others", "last"] {
        check(&format!("/failover/unavailable/{counter}"), json!(0));
    }
    let returns = at("/failover/returns");
    let of_others = returns.as_object().into_iter().flatten();
    for (jid, how) in
        of_others.filter(|(jid, _)| !expected.keys().any(|number| accounts::jid(*number) == **jid))
    {
        wrong.push(format!("{jid} came back: {how}"));
    }
    for (number, how) in expected {
        let jid = accounts::jid(*number);
        let outcomes = returns.get(&jid).cloned().unwrap_or_default();
        if outcomes != json!([how]) {
            wrong.push(format!("{jid} came back {outcomes}, not {how}"));
        }
    }
    if wrong.is_empty() { Ok(()) } else { Err(format!("{}\n{report:#}", wrong.join("\n"))) }
}
