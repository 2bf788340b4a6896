//! The programs that were written for the previous release work with this server. The driver is `releases/releases.py`.

use crate::cpu_lock;
use std::path::Path;
use std::process::Command;
use stentor_testkit::process::{built_program, child_command};
use stentor_testkit::tools::require;

/// Runs a command of the driver on the server, with a planted bug unless that is empty. Returns whether it passes, and
/// its report.
fn drive(name: &str, arguments: &[&str], planted: &str) -> Result<(bool, String), String> {
    let mut command = script("releases.py")?;
    command.arg(name).arg(built_program("stentor")?).args(arguments);
    if !planted.is_empty() {
        command.env("STENTOR_PLANTED", planted);
    }
    verdict(&mut command)
}

fn script(name: &str) -> Result<Command, String> {
    require("python3")?;
    let mut command = child_command("python3");
    command.arg("-B").arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("releases").join(name));
    Ok(command)
}

fn verdict(command: &mut Command) -> Result<(bool, String), String> {
    let _busy = cpu_lock::shared();
    let output = command.output().map_err(|error| error.to_string())?;
    let printed = [output.stdout, output.stderr].concat();
    Ok((output.status.success(), String::from_utf8_lossy(&printed).into_owned()))
}

#[test]
#[ignore = "needs released examples, OpenLDAP, PostgreSQL"]
fn programs_of_the_previous_release_keep_their_meaning() -> Result<(), String> {
    let (agrees, report) = drive("check", &[], "")?;
    println!("{report}");
    assert!(agrees, "repair each difference, or give its reason in cluster-tests/releases/accepted.py");
    Ok(())
}

#[test]
#[ignore = "needs released examples, libfaketime, OpenSSL"]
fn generated_sequences_have_the_results_of_the_previous_release() -> Result<(), String> {
    let (agrees, report) = drive("replay", &[], "")?;
    println!("{report}");
    assert!(
        agrees,
        "repair each difference, or quote the broken rule or the changelog in cluster-tests/releases/corrections.py"
    );
    Ok(())
}

#[test]
#[ignore = "needs released examples, libfaketime, OpenSSL"]
fn cost_of_each_operation_follows_what_it_touches() -> Result<(), String> {
    let programs = [built_program("stentor")?, built_program("stentor-load")?];
    let (is_bounded, report) = verdict(script("costs.py")?.args(programs))?;
    println!("{report}");
    assert!(is_bounded, "repair each operation, or give its reason in cluster-tests/releases/cost_steps.py");
    Ok(())
}

/// The driver also plants changes in the description, and fails if the comparison misjudges one.
#[test]
#[ignore = "needs released examples, oasdiff"]
fn api_description_is_compatible_with_the_released_one() -> Result<(), String> {
    let (agrees, report) = drive("describe", &[], "")?;
    println!("{report}");
    assert!(agrees, "repair each difference, or give its reason in cluster-tests/releases/accepted.py");
    Ok(())
}

#[test]
#[ignore = "needs released examples, OpenLDAP, PostgreSQL"]
fn sessions_reach_each_operation_event_warning_and_notice() -> Result<(), String> {
    let (is_complete, report) = drive("complete", &[], "")?;
    println!("{report}");
    assert!(is_complete, "add a step for each to a session in cluster-tests/releases");
    Ok(())
}

#[test]
#[ignore = "needs released examples"]
fn planted_changes_of_meaning_are_found() -> Result<(), String> {
    for (planted, session, expected) in [
        ("CHANGE_A_HOOK_FIELD", "examples/scripts/office", "login of nurse"),
        ("CHANGE_AN_EVENT", "backend", r#""message_id": "<string>""#),
        ("CHANGE_AN_API_STATUS", "backend", "add an account again > status: was 409, is 422"),
        ("CHANGE_AN_EXIT_CODE", "commands", "exit code: was 4, is 1"),
        ("CHANGE_A_STANZA_ERROR", "stanzas", r#"was "registration-required", is "forbidden""#),
    ] {
        let (agrees, report) = drive("check", &[session], planted)?;
        if report.starts_with("not applicable") {
            println!("{report}");
            return Ok(());
        }
        assert!(!agrees && report.contains(expected), "{planted}: {report}");
    }
    Ok(())
}
