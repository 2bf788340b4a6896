//! `stentor version`

use serde::Serialize;
use stentor_admin::cli::{Failure, Output};
use stentor_admin::socket::PROTOCOL_VERSION;
use stentor_config::ENGINES;

#[derive(Serialize)]
struct Version {
    version: &'static str,
    commit: Option<&'static str>,
    engines: Vec<&'static str>,
    control_protocol: u16,
}

pub(super) fn run(output: &Output) -> Result<(), Failure> {
    let engines = ENGINES.iter().map(|(name, _)| *name).collect();
    let commit = Some(env!("STENTOR_BUILT_FROM")).filter(|commit| !commit.is_empty());
    let version =
        Version { version: env!("CARGO_PKG_VERSION"), commit, engines, control_protocol: PROTOCOL_VERSION };
    output.print(&version, |version| {
        let mut lines =
            vec![format!("stentor {}", version.version), format!("stores: {}", version.engines.join(", "))];
        lines.extend(version.commit.map(|commit| format!("commit: {commit}")));
        lines
    })
}
