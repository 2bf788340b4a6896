//! Generated client sessions have the same results whether their stanzas are pipelined or sent one by one. The driver is
//! `sessions/order.py`. `STENTOR_FULL=1` plays 12,000 sessions in all.

use crate::cpu_lock;
use std::path::Path;
use stentor_testkit::checked::scaled_count;
use stentor_testkit::process::{built_program, child_command};
use stentor_testkit::tools::require;

fn assert_pipelined_equals_sequential(setup: &str, first_seed: usize, sessions: usize) -> Result<(), String> {
    require("python3")?;
    let _busy = cpu_lock::shared();
    let mut command = child_command("python3");
    command.arg("-B").arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("sessions/order.py"));
    command.args(setup.split(' '));
    command.args([format!("--first-seed={first_seed}"), format!("--sessions={sessions}")]);
    command.env("STENTOR_PROGRAM", built_program("stentor")?);
    let output = command.output().map_err(|error| error.to_string())?;
    let printed = [output.stdout, output.stderr].concat();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&printed));
    Ok(())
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
