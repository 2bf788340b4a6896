//! The PubSub nodes of a data set, and their directory. The account with a node's number owns it.

use std::io::{self, Write};

use super::SeedPlan;
use super::backup::{SeedBackupWriter, SeedOwner};

/// The maximum number of items that a node keeps.
const ITEMS_MAX: u32 = 10;

pub(super) fn write(plan: &SeedPlan, backup: &mut SeedBackupWriter<impl Write>) -> io::Result<()> {
    for number in 0..plan.options.nodes {
        let node = format!("node{number}@pubsub.{}", plan.options.domain);
        let by = plan.account(number);
        let owner = SeedOwner('n', &node);
        for (n, at, text) in plan.messages(plan.messages_of_service(number).min(ITEMS_MAX)) {
            let count = n + 1;
            let xml = format!("<note xmlns='urn:example:load'>{text}</note>");
            let item = format!(r#"{{"v":1,"n":{count},"at":{at},"xml":"{xml}","by":"{by}"}}"#);
            backup.write_record(owner, "items", &format!("node{number}\u{1}seed-{n}"), &item)?;
        }
        backup.write_record(
            owner,
            "node",
            "founded",
            &format!(r#"{{"v":1,"at":{},"by":"{by}"}}"#, plan.now),
        )?;
        let config = format!(r#""config":{{"access_model":["open"],"max_items":["{ITEMS_MAX}"]}}"#);
        let record = format!(
            r#"{{"v":1,{config},"count":0,"bytes":0,"published":0,"affiliations":{{"{by}":"owner"}}}}"#
        );
        backup.write_record(owner, "node", "node", &record)?;
        backup.progress("nodes", number, plan.options.nodes);
    }
    Ok(())
}

pub(super) fn write_directory(plan: &SeedPlan, backup: &mut SeedBackupWriter<impl Write>) -> io::Result<()> {
    let service = format!("pubsub.{}", plan.options.domain);
    let owner = SeedOwner('s', &service);
    let nodes = plan.options.nodes;
    let accounts = plan.options.accounts;
    backup.write_directory(owner, nodes)?;
    for number in 0..nodes.min(accounts) {
        let count = (nodes - number).div_ceil(accounts);
        backup.write_record(
            owner,
            "created",
            &plan.account(number),
            &format!(r#"{{"v":1,"nodes":{count}}}"#),
        )?;
    }
    for number in 0..plan.options.nodes {
        let name = format!("node{number}");
        let by = plan.account(number);
        let listing = format!(r#"{{"by":"{by}","is_public":true,"title":""}}"#);
        backup.write_record(owner, "listed", &name, &listing)?;
        backup.write_record(owner, "public", &name, &listing)?;
        let person = r#"{"affiliation":"owner","subscriptions":[]}"#;
        backup.write_record(owner, "people", &format!("{by}\u{1}{name}"), person)?;
        backup.progress("nodes in the directory", number, plan.options.nodes);
    }
    Ok(())
}
