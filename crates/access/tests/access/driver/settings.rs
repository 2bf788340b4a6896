//! The server's settings, and the operator's rules.

use super::Driver;
use crate::actions::Rule;
use crate::cast::{Domain, Person, Room};
use serde_json::json;
use sha2::{Digest, Sha256};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use stentor_engine::{FormatLevel, InjectedBugs};
use stentor_entity_core::protocol::push::PushApp;
use stentor_entity_core::scripts::Script;
use stentor_entity_core::webhooks::{Webhook, WebhookEventKind};
use stentor_entity_core::{
    ArchiveRetention, ComponentConfig, ComponentPrivileges, DomainRecord, DomainState, FederationConfig,
    HostProfile, HostRules,
};
use stentor_scenarios::{Scenario, webhook};
use stentor_scripting::ScriptSource;

/// The nickname that [`Rule::ScriptReservesNickname`] refuses.
pub(super) const RESERVED_NICKNAME: &str = "staff";

thread_local! {
    /// The script of each rule. Compiling takes longer than a scenario.
    static SCRIPTS: RefCell<BTreeMap<Rule, Arc<Script>>> = RefCell::default();
}

/// Each local domain has a webhook for its own events.
pub(super) fn webhook_name(domain: Domain) -> &'static str {
    if domain == Domain::Home { "home" } else { "tenant" }
}

pub(super) fn new_scenario(level: FormatLevel, bugs: InjectedBugs) -> Scenario {
    let mut scenario = Scenario::archiving().without_golden_files();
    let hosts = scenario.hosts_mut();
    hosts.level = level;
    hosts.injected_bugs = bugs;
    // Each room is then read on demand.
    hosts.limits.preloaded_rooms_max = 0;
    hosts.federation = Some(FederationConfig { wait_milliseconds_max: 600_000, accepts_non_contacts: true });
    let component = ComponentConfig {
        host: Domain::Home.name().into(),
        is_federated: false,
        privileges: ComponentPrivileges::BRIDGE,
        connections_max: 1,
    };
    hosts.components.insert(Domain::Bridge.name().into(), component);
    hosts.push_apps =
        [PushApp { name: "app".into(), service: "fcm", has_content: true, domains: Vec::new() }].into();
    let kinds: Vec<WebhookEventKind> = WebhookEventKind::NAMED.iter().map(|(_, kind)| *kind).collect();
    let webhook_of = |domain: Domain| Webhook {
        domains: [domain.name().into()].into(),
        has_text: true,
        ..webhook(webhook_name(domain), &kinds)
    };
    hosts.webhooks = [Domain::Home, Domain::Tenant].map(webhook_of).into();
    hosts.domains.set_profiles([("default".into(), tenant_profile(false))]);
    hosts.domains.apply_record(&tenant_record(false));
    scenario
}

fn tenant_profile(is_sealed: bool) -> HostProfile {
    HostProfile {
        archive: ArchiveRetention::Forever,
        has_provider: true,
        is_sealed,
        ..HostProfile::default()
    }
}

fn tenant_record(is_closed: bool) -> DomainRecord {
    let mut record = DomainRecord::new(Domain::Tenant.name(), "default", None);
    record.state = if is_closed { DomainState::Closed } else { DomainState::Open };
    record
}

impl Driver {
    /// Reloads the settings with these rules.
    pub(super) fn apply_rules(&mut self, rules: &BTreeSet<Rule>) {
        let mut bans = HostRules::empty(Domain::Home.name());
        let mut lists = HostRules::empty(HostRules::LISTS);
        lists.revision = self.scenario.now.unix;
        for rule in rules {
            match rule {
                Rule::Banned(person) => {
                    bans.banned.insert(person.jid().to_owned());
                }
                Rule::BlockListed(person) => {
                    lists.lists.entry("spam".to_owned()).or_default().insert(list_entry(*person));
                }
                _ => {}
            }
        }
        let hosts = self.scenario.hosts_mut();
        hosts.federation.as_mut().unwrap().accepts_non_contacts = !rules.contains(&Rule::NoStrangers);
        hosts.domains.set_profiles([("default".into(), tenant_profile(rules.contains(&Rule::TenantSealed)))]);
        hosts.domains.apply_record(&tenant_record(rules.contains(&Rule::TenantClosed)));
        hosts.domains.set_rules(&bans);
        hosts.domains.set_rules(&lists);
        hosts.scripts = rules.iter().filter_map(|rule| script_for(*rule)).collect();
        self.scenario.reconfigures();
        // An entity applies new rules at its next event. The runtime sends one to those of a closed domain.
        self.wake([Person::Tina.jid(), Person::Tom.jid()]);
        self.wake(Room::ALL.map(Room::jid));
    }
}

/// The hook of a rule's script, and the statements of its function.
fn script_text(rule: Rule) -> Option<(&'static str, String)> {
    let refuse_if = |condition: String| format!("if {condition} then return refuse('No.') end");
    let enter = "room_enter(it)";
    let room_message = "room_message(message, it)";
    Some(match rule {
        Rule::ScriptRefusesEntry(person) => (enter, refuse_if(format!("it.person == '{}'", person.jid()))),
        Rule::ScriptReservesNickname => (enter, refuse_if(format!("it.nickname == '{RESERVED_NICKNAME}'"))),
        Rule::ScriptRequiresClaim => (
            enter,
            refuse_if(format!("it.room == '{}' and not (it.claims and it.claims.club)", Room::Club.jid())),
        ),
        Rule::ScriptRefusesRoomMessages(person) => {
            (room_message, refuse_if(format!("it.person == '{}'", person.jid())))
        }
        Rule::ScriptAsksService => (room_message, "ask('check', {})".to_owned()),
        Rule::ScriptRefusesSending(person) => {
            ("sent(message, it)", refuse_if(format!("it.account == '{}'", person.jid())))
        }
        Rule::ScriptMasksFormattedText => {
            ("sent(message, it)", "if message:child('html') then message.body = '***' end".to_owned())
        }
        Rule::ScriptRequiresContact(person) => (
            "received(stanza, it)",
            refuse_if(format!("it.account == '{}' and not it.is_contact", person.jid())),
        ),
        Rule::NoStrangers
        | Rule::TenantClosed
        | Rule::TenantSealed
        | Rule::BlockListed(_)
        | Rule::Banned(_) => return None,
    })
}

fn script_for(rule: Rule) -> Option<Arc<Script>> {
    let (hook, statements) = script_text(rule)?;
    SCRIPTS.with_borrow_mut(|scripts| {
        let name = format!("rule-{}", scripts.len());
        let text = format!("function {hook} {statements} end");
        Some(Arc::clone(scripts.entry(rule).or_insert_with(|| compile(name, &text))))
    })
}

fn compile(name: String, text: &str) -> Arc<Script> {
    let source = ScriptSource { name: &name, file: "rule.luau", text, options: &json!({}) };
    let (program, manifest) = stentor_scripting::compile(source).unwrap();
    Arc::new(Script {
        digest: name.clone(),
        name,
        domains: BTreeSet::new(),
        allows_on_failure: false,
        has_role: false,
        services: vec!["check".to_owned()],
        answer_milliseconds_max: 60_000,
        manifest,
        program,
        metrics: Arc::default(),
    })
}

/// A block list names an address by its hash.
fn list_entry(person: Person) -> u64 {
    HostRules::block_list_entry(&data_encoding::HEXLOWER.encode(&Sha256::digest(person.jid())))
}
