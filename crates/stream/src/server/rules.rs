//! The proofs that other domains must give.

use std::collections::BTreeMap;

/// How a domain must prove itself.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PeerRule {
    /// By a valid certificate.
    #[default]
    Certificate,
    /// By a valid certificate, or by dialback.
    Either,
    /// The domain is blocked. No stanza is sent to it or accepted from it.
    Blocked,
}

/// The rule for each domain.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PeerRules {
    /// The rule for domains that have none of their own.
    pub others: PeerRule,
    /// The rules by domain, prepared.
    pub domains: BTreeMap<Box<str>, PeerRule>,
}

impl PeerRules {
    /// The rule for a domain. A blocked domain also blocks its subdomains.
    pub fn for_domain(&self, domain: &str) -> PeerRule {
        let mut parent = domain;
        while let Some((_, rest)) = parent.split_once('.') {
            if self.domains.get(rest) == Some(&PeerRule::Blocked) {
                return PeerRule::Blocked;
            }
            parent = rest;
        }
        self.domains.get(domain).copied().unwrap_or(self.others)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blocked_domain_includes_its_subdomains() {
        let given = [("spam.example", PeerRule::Blocked), ("old.example", PeerRule::Either)];
        let rules = PeerRules {
            others: PeerRule::Certificate,
            domains: given.into_iter().map(|(domain, rule)| (domain.into(), rule)).collect(),
        };
        let check = |domain, expected| assert_eq!(rules.for_domain(domain), expected, "{domain}");
        check("spam.example", PeerRule::Blocked);
        check("rooms.spam.example", PeerRule::Blocked);
        check("notspam.example", PeerRule::Certificate);
        check("old.example", PeerRule::Either);
        check("rooms.old.example", PeerRule::Certificate);
        check("example", PeerRule::Certificate);
    }
}
