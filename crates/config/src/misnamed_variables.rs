//! Finds environment variables that are meant as settings, but have a name of another form: `STENTOR_LOG_FILTER`.

use super::diagnostic::{ConfigDiagnostic, DiagnosticSeverity, SourceLocation};
use super::tree::ENVIRONMENT_PREFIX;
use super::{Config, SettingInfo};

/// The prefix of misnamed variables. Kubernetes creates variables with it for a service called `stentor`.
pub const MISNAMED_PREFIX: &str = "STENTOR_";

/// Adds a warning for each variable that has the name of a setting, except for its underscores.
pub(super) fn check(environment: &[(String, String)], diagnostics: &mut Vec<ConfigDiagnostic>) {
    let misnamed = environment.iter().filter(|(name, _)| !name.starts_with(ENVIRONMENT_PREFIX));
    for (name, _) in misnamed {
        let Some(corrected) = name.strip_prefix(MISNAMED_PREFIX).and_then(corrected_name) else { continue };
        diagnostics.push(ConfigDiagnostic {
            severity: DiagnosticSeverity::Warning,
            location: SourceLocation::Environment(name.clone()),
            setting: String::new(),
            message: format!("is ignored; did you mean {corrected}?"),
            allowed: String::new(),
        });
    }
}

fn corrected_name(name: &str) -> Option<String> {
    let (numbers, words): (Vec<_>, Vec<_>) =
        name.split('_').partition(|part| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit()));
    let wanted = words.concat().to_ascii_lowercase();
    let is_meant = |setting: &SettingInfo| setting.name.replace(['.', '_'], "") == wanted;
    let setting = Config::settings().into_iter().find(is_meant)?;
    let mut corrected = setting.name.to_ascii_uppercase().replace('.', "__");
    if let Some(rest) = corrected.strip_prefix("HOST__") {
        corrected = format!("HOST__{}__{rest}", numbers.first().unwrap_or(&"0"));
    }
    Some(format!("{ENVIRONMENT_PREFIX}{corrected}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variable_with_single_underscores_gives_a_warning() {
        let check = |name: &str, expected: Option<&str>| {
            let mut diagnostics = Vec::new();
            check(&[(name.to_owned(), "1".to_owned())], &mut diagnostics);
            let message = diagnostics.first().map(|diagnostic| diagnostic.message.as_str());
            let expected = expected.map(|corrected| format!("is ignored; did you mean {corrected}?"));
            assert_eq!(message, expected.as_deref(), "{name}");
        };
        check("STENTOR_LISTEN_C2S", Some("STENTOR__LISTEN__C2S"));
        check("STENTOR_LIMITS__STANZA_BYTES_MAX", Some("STENTOR__LIMITS__STANZA_BYTES_MAX"));
        check("STENTOR_HOST_1_DOMAIN", Some("STENTOR__HOST__1__DOMAIN"));
        check("STENTOR_HOST_CONTACT_ADMIN", Some("STENTOR__HOST__0__CONTACT__ADMIN"));
        for other in [
            "STENTOR__LISTEN__C2S",
            "STENTOR_CONFIG",
            "STENTOR_SERVICE_HOST",
            "STENTOR_PORT_5222_TCP",
            "PATH",
        ] {
            check(other, None);
        }
    }
}
