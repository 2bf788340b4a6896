//! Imports the data folder of the server from which Ben moves here.

use super::apps::App;
use super::phone::{BEN, KEY, PUSH_SERVICE};
use super::world::{ANN, FAMILY, NEIGHBOURS};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use parking_lot::Mutex;
use std::path::Path;
use stentor_entity_core::transfer;
use stentor_import::{ImportOptions, ImportSource, OwnerImportPlan};
use stentor_scenarios::{Scenario, bare};

/// The push registration of Ben's phone. Snikket has last sent its filters before it joined [`NEIGHBOURS`].
fn registration(app: App) -> String {
    let mut fields = format!("jid = '{PUSH_SERVICE}'; node = 'phone'; resource = 'phone';");
    if app.uses_tigase_push() {
        fields += &format!(
            "encryption = {{ algorithm = 'aes-128-gcm'; key_base64 = '{}' }}; muted_jids = {{}}; \
             groupchat_rules = {{ ['{FAMILY}'] = {{ when = 'always' }} }};",
            STANDARD.encode(KEY)
        );
    }
    format!("return {{ phone = {{ {fields} }} }}")
}

/// Snikket's server reserves the nickname of each member, and then sends messages during absence by default.
fn room(jid: &str) -> String {
    format!(
        "return {{ _jid = '{jid}'; _data = {{ persistent = true; members_only = true }}; ['{}'] = 'owner'; \
         ['{BEN}'] = 'member'; _affiliation_data = {{ ['{BEN}'] = {{ reserved_nickname = 'ben' }} }} }}",
        bare(ANN)
    )
}

fn write(folder: &Path, path: &str, lua: &str) {
    let path = folder.join(path);
    std::fs::create_dir_all(path.parent().unwrap()).unwrap();
    std::fs::write(path, lua.replace('\'', "\"")).unwrap();
}

/// Imports Ben's account, and the rooms [`FAMILY`] and [`NEIGHBOURS`].
pub(super) fn import(scenario: &mut Scenario, app: App) {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path();
    write(path, "a%2eexample/accounts/ben.dat", "return { password = 'secret' }");
    write(path, "a%2eexample/cloud_notify/ben.dat", &registration(app));
    write(path, "rooms%2ea%2eexample/config/family.dat", &room(FAMILY));
    write(path, "rooms%2ea%2eexample/config/neighbours.dat", &room(NEIGHBOURS));
    let sources = vec![ImportSource::Path(path.to_owned())];
    let (spool, _) = stentor_import::read(sources, &ImportOptions::default(), None, &|_| {}).unwrap();
    let spool = Mutex::new(spool);
    let mut last = None;
    loop {
        last = spool.lock().owner_after(last.as_ref()).unwrap();
        let Some(owner) = &last else { return };
        let mut plan = OwnerImportPlan::new(&spool, owner, scenario.now.unix).unwrap();
        while let Some(serialized) = plan.next_batch().unwrap() {
            scenario.commands(scenario.key_of(&owner.to_string()), transfer::request(&serialized.batch));
        }
    }
}
