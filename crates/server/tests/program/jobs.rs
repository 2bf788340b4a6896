//! The background jobs, as `stentor overview` shows them.

use std::fs;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;
use stentor_testkit::checked::{wait_for, web};
use stentor_testkit::mock_service::MockService;

use crate::domains::{change_file, runs, stop};

#[test]
fn overview_shows_each_job_and_its_failure() {
    let (server, receiver) = (web::start(), MockService::start());
    let jobs = || server.told(&["overview"])["members"][0]["jobs"].as_array().unwrap().clone();
    for name in ["certificates", "domains", "keystore", "retention", "uploads"] {
        let works =
            |job: &Value| job["name"] == name && job["is_in_charge"] == true && job["error"].is_null();
        wait_for(name, || jobs().iter().any(works));
    }

    receiver.always(500, "");
    fs::write(server.folder().join("secret"), format!("whsec_{}", STANDARD.encode([7; 32]))).unwrap();
    let webhook =
        format!("\n[[webhook]]\nname = 'backend'\nurl = '{}'\nsecret_file = 'secret'\n", receiver.url);
    change_file(&server, |text| text + &webhook);
    runs(&server, "reload");
    server.account("juliet@example.org");
    let has_failed = || {
        let lines = String::from_utf8(server.command(&["overview"]).stdout).unwrap();
        lines.lines().any(|line| line.contains("the job \"webhook backend, queue") && line.contains("500"))
    };
    wait_for("a courier fails", has_failed);
    receiver.always(200, "");
    wait_for("it succeeds again", || !has_failed());

    change_file(&server, |text| text.replace(&webhook, ""));
    runs(&server, "reload");
    wait_for("the couriers end", || jobs().len() == 5);
    stop(server);
}
