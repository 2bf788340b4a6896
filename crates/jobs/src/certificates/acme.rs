//! The steps of an order at a CA (RFC 8555 7.4), with the challenge `http-01`. Nothing is stored here.
//!
//! Not implemented: the challenges by DNS and TLS, external accounts, revocation, and renewal information (RFC 9773).

use std::collections::BTreeMap;
use std::error::Error as _;

use instant_acme::{
    Account, AuthorizationState, AuthorizationStatus, ChallengeType, Error, Identifier, NewOrder, Order,
    Problem, RetryPolicy,
};
use tokio::time::sleep;
use zeroize::Zeroizing;

use super::limits::{ACME_POLL_BACKOFF, ACME_REASON_CHARS_MAX, ORDER_TIMEOUT};
use crate::{ControlError, ControlResult};

/// The error of a failed order.
#[derive(Debug)]
pub(super) struct AcmeError {
    /// The reason, as one line of limited length.
    pub(super) text: String,
    /// True if the CA no longer knows the account.
    pub(super) is_account_unknown: bool,
}

/// Names that the CA has refused, each with its reason.
pub(super) type RejectedNames = BTreeMap<String, String>;

impl From<String> for AcmeError {
    fn from(text: String) -> Self {
        Self { text: line(&text), is_account_unknown: false }
    }
}

impl From<ControlError> for AcmeError {
    fn from(error: ControlError) -> Self {
        error.to_string().into()
    }
}

impl From<Error> for AcmeError {
    fn from(error: Error) -> Self {
        let Error::Api(problem) = &error else {
            let causes = std::iter::successors(error.source(), |cause| (*cause).source());
            let text = causes.fold(error.to_string(), |text, cause| format!("{text}: {cause}"));
            return format!("no usable response from the CA: {text}").into();
        };
        // RFC 8555 7.3.6: a deactivated account gets the status 401.
        let is_account_unknown = kind(problem) == "accountDoesNotExist" || problem.status == Some(401);
        Self { text: reason(problem), is_account_unknown }
    }
}

fn kind(problem: &Problem) -> &str {
    problem.r#type.as_deref().and_then(|urn| urn.rsplit(':').next()).unwrap_or("error")
}

fn reason(problem: &Problem) -> String {
    line(&format!("{}: {}", kind(problem), problem.detail.as_deref().unwrap_or_default()))
}

/// Reduces a reason to one short line of printable ASCII. It can quote a third party's web page, and is stored, logged
/// and shown on terminals.
fn line(text: &str) -> String {
    let mut chars = text.chars().map(|character| if character.is_ascii_graphic() { character } else { ' ' });
    let line: String = chars.by_ref().take(ACME_REASON_CHARS_MAX).collect();
    if chars.next().is_some() { line + "..." } else { line }
}

/// Places an order, and has the CA validate its names. `publish` makes all members serve the key authorizations.
/// Returns the order if all names are valid.
pub(super) async fn authorize<F: Future<Output = ControlResult<()>>>(
    account: &Account,
    names: &[String],
    publish: impl FnOnce(Vec<String>) -> F,
) -> Result<Result<Order, RejectedNames>, AcmeError> {
    let identifiers: Vec<_> = names.iter().cloned().map(Identifier::Dns).collect();
    let mut order = match account.new_order(&NewOrder::new(&identifiers)).await {
        Err(Error::Api(problem)) if !rejected(&problem, names).is_empty() => {
            return Ok(Err(rejected(&problem, names)));
        }
        order => order?,
    };
    publish(challenges(&mut order).await?).await?;
    let mut errors = BTreeMap::new();
    let mut authorizations = order.authorizations();
    while let Some(mut authorization) = authorizations.next().await.transpose()? {
        let name = authorization.identifier().to_string();
        if authorization.status == AuthorizationStatus::Pending
            && let Some(mut challenge) = authorization.challenge(ChallengeType::Http01)
        {
            match challenge.set_ready().await {
                // A refused request and a validation that has failed at once look alike here.
                Err(error @ Error::Api(_)) => {
                    errors.insert(name, error);
                }
                result => result?,
            }
        }
    }
    // The order is invalid with the first name that fails. So only the authorizations tell which others are good.
    let mut rejected_names = RejectedNames::new();
    let mut authorizations = order.authorizations();
    while let Some(mut authorization) = authorizations.next().await.transpose()? {
        let mut polls = 0;
        if let Some(error) = errors.remove(&authorization.identifier().to_string())
            && authorization.refresh().await?.status == AuthorizationStatus::Pending
        {
            return Err(error.into());
        }
        while authorization.status == AuthorizationStatus::Pending {
            sleep(ACME_POLL_BACKOFF.delay(polls)).await;
            polls += 1;
            authorization.refresh().await?;
        }
        rejected_names.extend(rejected_authorization(&authorization));
    }
    Ok(if rejected_names.is_empty() { Ok(order) } else { Err(rejected_names) })
}

/// Returns the names for which the CA issues no certificates. An error about a single name has no subproblems.
fn rejected(problem: &Problem, names: &[String]) -> RejectedNames {
    if kind(problem) != "rejectedIdentifier" {
        return RejectedNames::new();
    }
    let details =
        problem.subproblems.iter().filter_map(|subproblem| subproblem.detail.as_ref()).chain(&problem.detail);
    let is_named = |name: &&String| {
        let identifier = Identifier::Dns((*name).clone());
        let mut words = details.clone().flat_map(|detail| detail.split([' ', '"']));
        problem.subproblems.iter().any(|subproblem| subproblem.identifier.as_ref() == Some(&identifier))
            || words.any(|word| word == *name)
    };
    let named = names.iter().filter(is_named);
    named.map(|name| (name.clone(), reason(problem))).collect()
}

/// Returns the key authorizations for the names that the CA has not validated recently.
async fn challenges(order: &mut Order) -> Result<Vec<String>, AcmeError> {
    let mut challenges = Vec::new();
    let mut authorizations = order.authorizations();
    while let Some(mut authorization) = authorizations.next().await.transpose()? {
        if authorization.status == AuthorizationStatus::Pending {
            let challenge = authorization.challenge(ChallengeType::Http01);
            let challenge = challenge.ok_or_else(|| "the CA offers no HTTP-01 challenge".to_owned())?;
            challenges.push(line(challenge.key_authorization().as_str()));
        }
    }
    Ok(challenges)
}

fn rejected_authorization(state: &AuthorizationState) -> Option<(String, String)> {
    let problem = state.challenges.iter().find_map(|challenge| challenge.error.as_ref());
    let why = problem.map_or_else(|| format!("its authorization is {:?}", state.status), reason);
    (state.status != AuthorizationStatus::Valid).then(|| (line(&state.identifier().to_string()), why))
}

/// Has the certificate of an authorized order issued, for a new ECDSA P-384 key. Returns the chain and the key in PEM.
pub(super) async fn issue(mut order: Order) -> Result<(String, Zeroizing<String>), AcmeError> {
    let policy = RetryPolicy::new().initial_delay(ACME_POLL_BACKOFF.delay(0)).timeout(ORDER_TIMEOUT);
    order.poll_ready(&policy).await?;
    let key = Zeroizing::new(order.finalize().await?);
    Ok((order.poll_certificate(&policy).await?, key))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejected_names_are_found() {
        let names = ["a.example".to_owned(), "rooms.a.example".to_owned()];
        let check = |problem: serde_json::Value, expected: &[&str]| {
            let found = rejected(&serde_json::from_value(problem).unwrap(), &names);
            assert_eq!(found.keys().collect::<Vec<_>>(), expected);
        };
        let kind = "urn:ietf:params:acme:error:rejectedIdentifier";
        check(
            serde_json::json!({ "type": kind, "detail": "not for \"rooms.a.example\": no" }),
            &["rooms.a.example"],
        );
        let one = serde_json::json!({ "identifier": { "type": "dns", "value": "a.example" } });
        check(serde_json::json!({ "type": kind, "subproblems": [one] }), &["a.example"]);
        check(serde_json::json!({ "type": "rateLimited", "detail": "too many for rooms.a.example" }), &[]);
    }

    #[test]
    fn reason_is_one_short_line() {
        assert_eq!(line("a\n\u{1b}[0m\u{ffff}"), "a  [0m ");
        assert_eq!(line(&"a".repeat(9_999)).len(), ACME_REASON_CHARS_MAX + 3);
    }
}
