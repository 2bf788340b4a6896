//! Generated client sessions have the same results whether their stanzas are pipelined or sent one by one. The driver is
//! `sessions/order.py`. `STENTOR_FULL=1` plays 12,000 sessions in all.
//!
//! Across federation, they give users no worse results than with Prosody and ejabberd. The driver is `sessions/federated.py`.

use crate::cpu_lock;
use std::path::Path;
use stentor_testkit::checked::scaled_count;
use stentor_testkit::process::{built_program, child_command};
use stentor_testkit::tools::require;

/// `command_line` has a program in `sessions/` and its first arguments.
fn play(command_line: &str, first_seed: usize, sessions: usize) -> Result<(), String> {
    require("python3")?;
    let _busy = cpu_lock::shared();
    let mut command = child_command("python3");
    command.current_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("sessions"));
    command.arg("-B").args(command_line.split(' '));
    command.args([format!("--first-seed={first_seed}"), format!("--sessions={sessions}")]);
    command.env("STENTOR_PROGRAM", built_program("stentor")?);
    let output = command.output().map_err(|error| error.to_string())?;
    let printed = [output.stdout, output.stderr].concat();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&printed));
    Ok(())
}

fn assert_pipelined_equals_sequential(setup: &str, first_seed: usize, sessions: usize) -> Result<(), String> {
    play(&format!("order.py {setup}"), first_seed, sessions)
}

#[test]
#[ignore = "needs Python"]
fn pipelined_equals_sequential_on_one_server() -> Result<(), String> {
    assert_pipelined_equals_sequential("server", 0, scaled_count(40, 7_000))
}

#[test]
#[ignore = "needs PostgreSQL, Python"]
fn pipelined_equals_sequential_across_members() -> Result<(), String> {
    assert_pipelined_equals_sequential("cluster", 7_000, scaled_count(15, 1_500))
}

#[test]
#[ignore = "needs Python"]
fn pipelined_equals_sequential_through_a_script_that_calls_out() -> Result<(), String> {
    assert_pipelined_equals_sequential("script", 8_500, scaled_count(15, 1_500))
}

#[test]
#[ignore = "needs PostgreSQL, Python"]
fn pipelined_equals_sequential_through_a_component() -> Result<(), String> {
    assert_pipelined_equals_sequential("cluster --component", 10_000, scaled_count(15, 1_000))
}

#[test]
#[ignore = "needs Python"]
fn pipelined_equals_sequential_through_a_second_server() -> Result<(), String> {
    assert_pipelined_equals_sequential("pair", 11_000, scaled_count(15, 1_000))
}

/// `scripts/test.d/federated` plays the long series.
#[test]
#[ignore = "needs Prosody, ejabberd, Python"]
fn outages_leave_users_no_worse_off_than_with_other_servers() -> Result<(), String> {
    require("prosody")?;
    require("ejabberdctl")?;
    play("federated.py Prosody", 0, 24)
}
