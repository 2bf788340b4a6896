//! The hosts of a scenario.

use super::START;
use stentor_entities::KINDS;
use stentor_entity_core::{
    ArchiveRetention, DomainRecord, DomainState, DomainTable, HostProfile, Hosts, IceServer, IceServers,
    NodeLimits, PublicHttpConfig, UploadLimits, UserLimits, VirtualHost,
};
use stentor_upload::UploadSigningKey;

/// Two hosts that keep messages, and one that keeps none and has an upload service. `b.example` has an XMPP address for
/// reports of abuse.
pub(super) fn hosts(limits: UserLimits, archive: ArchiveRetention) -> Hosts {
    let abuse = |domain: &str| match domain {
        "b.example" => "xmpp:abuse@b.example",
        _ => "mailto:abuse@a.example",
    };
    let host = |domain: &str, keep, file_bytes_max| {
        let contacts = vec![("abuse-addresses".to_owned(), vec![abuse(domain).to_owned()])];
        let uploads = UploadLimits { file_bytes_max, ..UploadLimits::default() };
        VirtualHost::new(domain, HostProfile { keep, archive, contacts, uploads, ..HostProfile::default() })
    };
    let hosts =
        vec![host("a.example", true, 0), host("b.example", true, 0), host("memory.example", false, 1_000)];
    let mut hosts = Hosts::new(&KINDS, hosts, limits, "1.2.3", START - 3_600_000);
    hosts.web =
        Some(PublicHttpConfig { url: "https://{domain}".into(), key: UploadSigningKey::derive(b"secret") });
    let server = |kind: &str| IceServer {
        kind: kind.into(),
        host: "turn.a.example".into(),
        port: 3_478,
        transport: "udp".into(),
    };
    hosts.calls =
        IceServers { servers: vec![server("stun"), server("turn")], secret: Some((*b"secret").into()) };
    hosts
}

impl super::Scenario {
    /// Changes the settings of `a.example`, for entities that are loaded later.
    pub fn changes_profile(&mut self, change: impl Fn(&mut HostProfile)) {
        let hosts = self.hosts.domains.configured().map(|served| {
            let mut profile = HostProfile::clone(served.profile);
            if *served.host.domain == *"a.example" {
                change(&mut profile);
            }
            VirtualHost::new(&served.host.domain, profile)
        });
        self.hosts_mut().domains = DomainTable::new(hosts.collect());
    }

    /// Serves further hosts, for entities that are loaded later.
    pub fn adds_hosts(&mut self, domains: impl Iterator<Item = String>) {
        let hosts = self.hosts.domains.configured().map(|served| served.host.clone());
        let further = domains.map(|domain| VirtualHost::new(&domain, HostProfile::default()));
        self.hosts_mut().domains = DomainTable::new(hosts.chain(further).collect());
    }

    /// Stores a domain in this state, as a tenant by itself.
    pub fn stores_domain(&mut self, domain: &str, state: DomainState) {
        let mut record = DomainRecord::new(domain, "default", None);
        record.state = state;
        if state == DomainState::Removed {
            record.removed_at = Some(self.now.unix);
        }
        let domains = &mut self.hosts_mut().domains;
        domains.set_profiles([("default".into(), HostProfile::default())]);
        domains.apply_record(&record);
        self.reconfigures();
    }

    /// Allows guests on `a.example`.
    pub fn lets_in_guests(&mut self) {
        self.changes_profile(|profile| profile.has_guests = true);
        self.reconfigures();
    }

    /// Allows the guests of users of `a.example` to create an account.
    pub fn lets_users_invite(&mut self) {
        self.changes_profile(|profile| profile.users_invite = true);
        self.reconfigures();
    }

    /// Gives the current settings to the entities that are loaded.
    pub fn reconfigures(&mut self) {
        for shell in self.shells.values_mut() {
            shell.reconfigure(&self.hosts);
        }
    }

    /// Limits the nodes of each account, and the items that it may publish in a minute. Call it before any node is
    /// loaded.
    pub fn limits_nodes(&mut self, nodes: u32, items: u32) {
        let limits = NodeLimits { nodes_per_account_max: nodes, items_per_minute_max: items };
        std::sync::Arc::make_mut(&mut self.hosts).nodes = limits;
    }
}
