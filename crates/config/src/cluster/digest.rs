//! A digest of the settings without which a member cannot join. Its format is fixed, because members of all
//! versions compare it. `shared_settings.rs` has all settings that members should share.

use sha2::{Digest, Sha256};

use crate::{Config, DEFAULT_PROFILE};

/// The first eight bytes, as a big-endian number, of SHA-256 over these lines in UTF-8, each ended by a line feed:
///
/// ```text
/// stentor settings 1
/// cluster ID
/// host DOMAIN keep true
/// profile NAME keep true
/// webhook NAME events KIND,KIND domains DOMAIN,DOMAIN text false
/// script NAME DIGEST
/// ```
///
/// There is a line for each host, profile, webhook and script, sorted by their bytes. It has `false` if `keep` is off.
/// The default profile has a line only then. The digest is the same on every platform. A member whose digest differs
/// from that of the running members is refused.
pub fn settings_digest(config: &Config) -> u64 {
    digest(config, &hosts(config))
}

/// Describes the difference to a member whose digest is `theirs`. It can name a single host of this member that
/// differs. The digest does not reveal the name of a host that only the other member has. The store has checked
/// before that `cluster.id` is equal.
pub fn describe_difference(config: &Config, theirs: u64) -> String {
    let hosts = hosts(config);
    for (at, (domain, keep)) in hosts.iter().enumerate() {
        let mut changed = hosts.clone();
        changed.remove(at);
        if digest(config, &changed) == theirs {
            return format!("this cluster member has the host {domain}, and the others do not");
        }
        changed.push((*domain, !keep));
        if digest(config, &changed) == theirs {
            return format!(
                "`keep` of the host {domain} is {keep} on this cluster member, and {} on the others",
                !keep
            );
        }
    }
    for (at, webhook) in config.webhooks.iter().enumerate() {
        let mut changed = config.clone();
        changed.webhooks.remove(at);
        if digest(&changed, &hosts) == theirs {
            return format!("this cluster member has the webhook {}, and the others do not", webhook.name);
        }
    }
    "the other cluster members have a host that this server lacks, or their profiles, webhooks, \
     scripts or several settings differ"
        .to_owned()
}

/// Domains, and whether messages are kept.
fn hosts(config: &Config) -> Vec<(&str, bool)> {
    config.hosts.iter().map(|host| (host.domain.as_str(), host.keep)).collect()
}

fn digest(config: &Config, hosts: &[(&str, bool)]) -> u64 {
    let id = config.cluster.as_ref().map_or("", |cluster| &cluster.id);
    let mut lines: Vec<String> =
        hosts.iter().map(|(domain, keep)| format!("host {domain} keep {keep}\n")).collect();
    let profiles =
        config.profiles.iter().filter(|profile| profile.name != DEFAULT_PROFILE || !profile.settings.keep);
    lines
        .extend(profiles.map(|profile| format!("profile {} keep {}\n", profile.name, profile.settings.keep)));
    lines.extend(config.webhooks.iter().map(|webhook| format!("webhook {}\n", webhook.event_filter_key())));
    lines.extend(config.scripts.iter().map(|script| format!("script {} {}\n", script.name, script.digest())));
    lines.sort();
    let text = format!("stentor settings 1\ncluster {id}\n{}", lines.concat());
    let digest: [u8; 32] = Sha256::digest(text).into();
    let [a, b, c, d, e, f, g, h, ..] = digest;
    u64::from_be_bytes([a, b, c, d, e, f, g, h])
}
