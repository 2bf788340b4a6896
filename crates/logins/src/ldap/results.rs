//! The result codes of a directory (RFC 4511 appendix A), in words.

use ldap3::LdapResult;

use crate::limits::QUOTED_MAX;

pub(super) const SUCCESS: u32 = 0;
pub(super) const REFERRAL: u32 = 10;
/// The search would look at more entries than the administrator allows.
pub(super) const LIMIT_EXCEEDED: u32 = 11;
pub(super) const NO_SUCH_OBJECT: u32 = 32;
pub(super) const INVALID_DN: u32 = 34;
pub(super) const INVALID_CREDENTIALS: u32 = 49;

/// The reasons that Active Directory adds to result 49.
const REASONS: &[(&str, &str)] = &[
    ("data 525", "there is no such user"),
    ("data 52e", "the password is wrong"),
    ("data 530", "the account may not log in at this time of day"),
    ("data 531", "the account may not log in from this computer"),
    ("data 532", "the password has expired"),
    ("data 533", "the account is disabled"),
    ("data 701", "the account has expired"),
    ("data 773", "the password must be changed first"),
    ("data 775", "the account is locked after too many wrong passwords"),
];

/// True if the result of a person's bind is about that person. Any other failure is one of the directory.
pub(super) fn is_login_rejection(result: &LdapResult) -> bool {
    // Some directories return 19 for a locked account, 48 for one without a password, and 53 for an inactive one.
    matches!(result.rc, 19 | NO_SUCH_OBJECT | 48 | INVALID_CREDENTIALS | 50 | 53)
}

/// The result in words, with its number and the server's own text.
pub(super) fn describe(result: &LdapResult) -> String {
    let words = match result.rc {
        1 => "the directory reported an operations error; it may require bind_dn",
        3 => "the search exceeded the directory's time limit; raise it for bind_dn",
        4 | LIMIT_EXCEEDED => "the search exceeded the directory's size limit; raise it for bind_dn",
        8 | 13 => "the directory requires TLS; use ldaps://, or starttls = \"always\"",
        REFERRAL => "the directory refers to another server, and referrals are not followed; check the base",
        19 => "the account is locked",
        NO_SUCH_OBJECT => "the entry does not exist, or bind_dn may not see it",
        INVALID_DN => "the DN is invalid",
        48 => "the directory does not allow this kind of bind",
        INVALID_CREDENTIALS => {
            let reason = REASONS.iter().find(|(data, _)| result.text.contains(data));
            reason.map_or("the password is wrong, or the account is locked", |(_, words)| words)
        }
        50 => "insufficient access rights; check the permissions in the directory",
        51 | 52 => "the directory is busy or shutting down",
        53 => "the directory is unwilling to perform the operation",
        _ => "the directory reports an error",
    };
    let text: String =
        result.text.chars().filter(|character| !character.is_control()).take(QUOTED_MAX).collect();
    format!("{words} (result {}{}{text})", result.rc, if text.is_empty() { "" } else { ": " })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_results_about_the_person_are_refusals() {
        for (rc, text, expected, is_refused) in [
            (
                49,
                "error, data 52e, v1db1\0",
                "the password is wrong (result 49: error, data 52e, v1db1)",
                true,
            ),
            (49, "data 533", "the account is disabled (result 49: data 533)", true),
            (49, "", "the password is wrong, or the account is locked (result 49)", true),
            (8, "", "the directory requires TLS; use ldaps://, or starttls = \"always\" (result 8)", false),
            (52, "a\nb", "the directory is busy or shutting down (result 52: ab)", false),
            (80, "", "the directory reports an error (result 80)", false),
        ] {
            let text = text.to_owned();
            let result = LdapResult { rc, matched: String::new(), text, refs: Vec::new(), ctrls: Vec::new() };
            assert_eq!((&*describe(&result), is_login_rejection(&result)), (expected, is_refused));
        }
    }
}
