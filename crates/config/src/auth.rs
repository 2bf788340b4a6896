//! `[auth]`: how clients prove who they are (RFC 6120 6).

use super::rule::{ChoiceRule, IntegerRule, ListSettingRule, OptionalRule};
use super::setting::{ConfigSection, FieldBinding, SettingSpec, live};

/// A SASL mechanism; SCRAM stands for its `-PLUS` variant too.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MechanismSetting {
    /// RFC 5802 with SHA-512.
    ScramSha512,
    /// RFC 7677.
    ScramSha256,
    /// RFC 5802.
    ScramSha1,
    /// RFC 4616; only inside TLS.
    Plain,
    /// RFC 4422 appendix A, by client certificate; only for hosts with `client_authorities`.
    External,
}

impl MechanismSetting {
    /// Its name in SASL and in the settings.
    pub fn name(self) -> &'static str {
        MECHANISMS.iter().find(|(_, mechanism)| *mechanism == self).map_or("", |(name, _)| name)
    }

    /// True if it checks a password.
    pub(super) fn uses_password(self) -> bool {
        self != Self::External
    }
}

pub(super) const MECHANISMS: &[(&str, MechanismSetting)] = &[
    ("SCRAM-SHA-512", MechanismSetting::ScramSha512),
    ("SCRAM-SHA-256", MechanismSetting::ScramSha256),
    ("SCRAM-SHA-1", MechanismSetting::ScramSha1),
    ("PLAIN", MechanismSetting::Plain),
    ("EXTERNAL", MechanismSetting::External),
];

/// Authentication of clients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuthConfig {
    /// The SASL mechanisms that the server offers, in order of preference.
    pub mechanisms: Vec<MechanismSetting>,
    /// The number of PBKDF2 iterations for new passwords.
    pub scram_iterations: u64,
    /// The minimum length of a new password, in characters. Without it, only the passwords that users choose have one.
    pub password_length_min: Option<u64>,
    /// The number of failed logins after which the server closes a stream.
    pub attempts_max: u64,
}

impl Default for AuthConfig {
    fn default() -> Self {
        Self {
            // PLAIN is missing. It sends the password itself to anybody who has a certificate that the client
            // accepts. EXTERNAL comes first, since it is only offered to clients whose certificate names an account
            // (XEP-0178 2).
            mechanisms: vec![
                MechanismSetting::External,
                MechanismSetting::ScramSha512,
                MechanismSetting::ScramSha256,
                MechanismSetting::ScramSha1,
            ],
            scram_iterations: 10_000,
            password_length_min: None,
            attempts_max: 5,
        }
    }
}

impl ConfigSection for AuthConfig {
    const SETTINGS: &'static [SettingSpec<Self>] = &[
        live(
            "mechanisms",
            &FieldBinding(
                |config: &mut Self| &mut config.mechanisms,
                ListSettingRule { item: ChoiceRule(MECHANISMS), min: 1, max: MECHANISMS.len() },
            ),
        ),
        // RFC 7677 4 requires at least 4096. With more than a million, a slow client needs seconds.
        live(
            "scram_iterations",
            &FieldBinding(
                |config: &mut Self| &mut config.scram_iterations,
                IntegerRule { min: 10_000, max: 1_000_000, unit: "rounds" },
            ),
        ),
        live(
            "password_length_min",
            &FieldBinding(
                |config: &mut Self| &mut config.password_length_min,
                OptionalRule(IntegerRule { min: 0, max: 128, unit: "characters" }),
            ),
        ),
        // RFC 6120 6.4.5 recommends two to five.
        live(
            "attempts_max",
            &FieldBinding(
                |config: &mut Self| &mut config.attempts_max,
                IntegerRule { min: 1, max: 10, unit: "attempts" },
            ),
        ),
    ];
}
