//! `stentor version`

use serde::Serialize;
use stentor_admin::cli::{CliError, CliOutput};
use stentor_admin::socket::PROTOCOL_VERSION;
use stentor_config::{ENGINES, StoreEngine};

#[derive(Serialize)]
struct VersionInfo {
    version: &'static str,
    commit: Option<&'static str>,
    engines: Vec<&'static str>,
    has_scripts: bool,
    control_protocol: u16,
    /// The profile of cargo.
    profile: &'static str,
    /// `yes`, `partly` or `no`.
    optimised: &'static str,
}

pub(super) fn run(output: &CliOutput) -> Result<(), CliError> {
    let profile = env!("STENTOR_PROFILE");
    let version = VersionInfo {
        version: env!("CARGO_PKG_VERSION"),
        commit: Some(env!("STENTOR_BUILT_FROM")).filter(|commit| !commit.is_empty()),
        engines: engines(cfg!(feature = "mongodb")),
        has_scripts: cfg!(feature = "scripts"),
        control_protocol: PROTOCOL_VERSION,
        profile,
        optimised: optimised(profile, env!("STENTOR_OPT_LEVEL")),
    };
    output.print(&version, |version| {
        let mut lines =
            vec![format!("stentor {}", version.version), format!("stores: {}", version.engines.join(", "))];
        lines.push(format!("scripts: {}", if version.has_scripts { "Luau" } else { "no" }));
        lines.extend(version.commit.map(|commit| format!("commit: {commit}")));
        lines.push(format!("optimised: {} (profile {})", version.optimised, version.profile));
        lines
    })
}

/// The engines that this program can open. The settings accept MongoDB in every build, so that the error can name
/// the missing feature.
fn engines(has_mongodb: bool) -> Vec<&'static str> {
    let engines = ENGINES.iter().filter(|(_, engine)| has_mongodb || *engine != StoreEngine::MongoDb);
    engines.map(|(name, _)| *name).collect()
}

/// Says whether the build is optimised. `level` is this crate's. Two profiles optimise only its dependencies.
fn optimised(profile: &str, level: &str) -> &'static str {
    match (profile, level) {
        ("quick" | "ci", "0") => "partly",
        (_, "0") => "no",
        _ => "yes",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mongodb_is_listed_only_with_its_feature() {
        assert_eq!(engines(false), ["fjall", "sled", "memory", "postgres"]);
        assert_eq!(engines(true), ["fjall", "sled", "memory", "postgres", "mongodb"]);
    }

    #[test]
    fn optimisation_follows_from_level_and_profile() {
        for (profile, level, expected) in
            [("dist", "3", "yes"), ("release", "s", "yes"), ("quick", "0", "partly"), ("debug", "0", "no")]
        {
            assert_eq!(optimised(profile, level), expected, "{profile}");
        }
    }
}
