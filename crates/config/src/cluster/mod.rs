//! `[cluster]`: this server as one member of several.

mod digest;
mod files;
mod rules;
mod shared_settings;
#[cfg(test)]
mod tests;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use super::Config;
use super::rule::{IntegerRule, ListenAddressRule, OptionalRule, PathRule};
use super::setting::{
    ConfigDiff, ConfigReader, ConfigSection, FieldBinding, ReloadMode, SectionRule, SettingChange,
    SettingInfo, SettingSpec, SettingValue, ValueRule, live, restart,
};
use super::store::SHARED_ENGINES;
use super::tree::{ConfigNode, ConfigTable};
pub use digest::{describe_difference, settings_digest};
pub(super) use files::check as check_files;
pub use files::{GossipKeyBytes, GossipKeysError, is_signed_by_ca, read_gossip_keys};
pub use rules::is_label;
use rules::{AdvertisedAddressRule, DnsLabelRule, UdpAddressRule};
pub use shared_settings::SharedSettings;

/// The ending of the DNS name in each member's certificate: `NAME.stentor-cluster`.
pub const MEMBER_DOMAIN: &str = "stentor-cluster";

/// This server as a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterConfig {
    /// The id of the cluster.
    pub id: String,
    /// The name of this cluster member, which must be unique in the cluster.
    pub name: String,
    /// The TCP address where this server accepts links from other cluster members.
    pub link: SocketAddr,
    /// The TCP address that other cluster members connect to, for example through NAT. `None` means `link`.
    pub advertise_link: Option<SocketAddr>,
    /// The UDP address where this server receives gossip messages.
    pub gossip: SocketAddr,
    /// The UDP address that other cluster members send gossip messages to. `None` means `gossip`.
    pub advertise_gossip: Option<SocketAddr>,
    /// This server's share of the accounts, relative to the weights of the other cluster members.
    pub weight: u64,
    /// The PEM file with the cluster's CA certificate. The file is read again on every reload.
    pub authority: PathBuf,
    /// The PEM file with this cluster member's certificate, which is issued for `NAME.stentor-cluster`. The file is
    /// read again on every reload.
    pub certificate: PathBuf,
    /// The PEM file with the certificate's private key. The file is read again on every reload.
    pub key: PathBuf,
    /// The file with the cluster's gossip keys, one per line. The first key encrypts, and all keys can decrypt. The
    /// file is read again on every reload, so keys can be rotated without a restart.
    pub gossip_keys: PathBuf,
}

impl Default for ClusterConfig {
    /// Settings without a default are empty.
    fn default() -> Self {
        // A placeholder that nobody configures by accident. An invalid value is reported separately.
        let placeholder = SocketAddr::from(([255, 255, 255, 255], 0));
        Self {
            id: String::new(),
            name: String::new(),
            link: placeholder,
            advertise_link: None,
            gossip: placeholder,
            advertise_gossip: None,
            weight: 1,
            authority: PathBuf::new(),
            certificate: PathBuf::new(),
            key: PathBuf::new(),
            gossip_keys: PathBuf::new(),
        }
    }
}

impl ClusterConfig {
    /// Makes each path relative to `base`, the folder of the configuration's file.
    pub(super) fn resolve(&mut self, base: &Path) {
        for path in [&mut self.authority, &mut self.certificate, &mut self.key, &mut self.gossip_keys] {
            if !path.as_os_str().is_empty() {
                *path = base.join(&path);
            }
        }
    }
}

impl ConfigSection for ClusterConfig {
    const SETTINGS: &'static [SettingSpec<Self>] = &[
        restart("id", &FieldBinding(|config: &mut Self| &mut config.id, DnsLabelRule)),
        restart("name", &FieldBinding(|config: &mut Self| &mut config.name, DnsLabelRule)),
        restart("link", &FieldBinding(|config: &mut Self| &mut config.link, ListenAddressRule)),
        restart(
            "advertise_link",
            &FieldBinding(
                |config: &mut Self| &mut config.advertise_link,
                OptionalRule(AdvertisedAddressRule),
            ),
        ),
        restart("gossip", &FieldBinding(|config: &mut Self| &mut config.gossip, UdpAddressRule)),
        restart(
            "advertise_gossip",
            &FieldBinding(
                |config: &mut Self| &mut config.advertise_gossip,
                OptionalRule(AdvertisedAddressRule),
            ),
        ),
        restart(
            "weight",
            &FieldBinding(
                |config: &mut Self| &mut config.weight,
                IntegerRule { min: 1, max: 1_000, unit: "shares" },
            ),
        ),
        live("authority", &FieldBinding(|config: &mut Self| &mut config.authority, PathRule)),
        live("certificate", &FieldBinding(|config: &mut Self| &mut config.certificate, PathRule)),
        live("key", &FieldBinding(|config: &mut Self| &mut config.key, PathRule)),
        live("gossip_keys", &FieldBinding(|config: &mut Self| &mut config.gossip_keys, PathRule)),
    ];
    const REQUIRED: &'static [&'static str] =
        &["id", "name", "link", "gossip", "authority", "certificate", "key", "gossip_keys"];
}

/// The rule of the section. A server without it is not in a cluster.
pub(super) struct ClusterSectionRule;

impl ValueRule<Option<ClusterConfig>> for ClusterSectionRule {
    fn allowed(&self) -> String {
        ValueRule::<ClusterConfig>::allowed(&SectionRule)
    }

    fn read(&self, node: &ConfigNode, reader: &mut ConfigReader) -> Option<Option<ClusterConfig>> {
        SectionRule.read(node, reader).map(Some)
    }

    fn format_value(&self, value: &Option<ClusterConfig>) -> String {
        value.as_ref().map_or_else(|| "alone".to_owned(), |config| format!("a member of {}", config.id))
    }

    fn compare(
        &self,
        path: &str,
        reload: ReloadMode,
        old: &mut Option<ClusterConfig>,
        new: &mut Option<ClusterConfig>,
        diff: &mut ConfigDiff,
    ) {
        match (&mut *old, &mut *new) {
            (Some(old), Some(new)) => SectionRule.compare(path, reload, old, new, diff),
            (None, None) => {}
            _ => {
                let old = self.format_value(old);
                let new = self.format_value(new);
                diff.needs_restart.push(SettingChange { setting: path.to_owned(), old, new });
            }
        }
    }

    fn apply(
        &self,
        reload: ReloadMode,
        running: &mut Option<ClusterConfig>,
        new: &mut Option<ClusterConfig>,
    ) {
        if let (Some(running), Some(new)) = (running, new) {
            SectionRule.apply(reload, running, new);
        }
    }

    fn list(&self, path: &str, reload: ReloadMode, list: &mut Vec<SettingInfo>) {
        ValueRule::<ClusterConfig>::list(&SectionRule, path, reload, list);
    }

    fn values(
        &self,
        path: &str,
        value: &mut Option<ClusterConfig>,
        _: &mut Option<ClusterConfig>,
        list: &mut Vec<SettingValue>,
    ) {
        if let Some(cluster) = value {
            SectionRule.values(path, cluster, &mut ClusterConfig::default(), list);
        }
    }
}

/// Checks settings that depend on each other. Each error is reported at its location.
pub(super) fn check(config: &Config, root: &ConfigTable, reader: &mut ConfigReader) {
    let Some(cluster) = &config.cluster else { return };
    if !config.store.engine.is_shared() {
        let what = "needs a store that all cluster members share";
        reader.report_at(root, &["cluster"], what, &format!("{SHARED_ENGINES} in [store]"));
    }
    let addresses =
        [("link", cluster.link, "advertise_link"), ("gossip", cluster.gossip, "advertise_gossip")];
    for (key, address, advertise) in addresses {
        // A value there that cannot be read is reported separately.
        if address.ip().is_unspecified() && root.node(&["cluster", advertise]).is_none() {
            let what = format!("is {address}, which other cluster members cannot connect to");
            let allowed = format!("the address of a specific interface, or also set {advertise}");
            reader.report_at(root, &["cluster", key], &what, &allowed);
        }
    }
}
