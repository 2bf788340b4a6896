//! The help of scripts, and the report of `scripts/test`.

use crate::assert_none;
use crate::repository::{root, texts};
use std::path::Path;
use std::process::{Command, Output};

/// Runs a script as a user would, in a folder other than the root. A script that tries to compile fails at once.
fn run(command: &mut Command) -> Output {
    let target = Path::new(env!("CARGO_TARGET_TMPDIR")).join("scripts");
    command.current_dir(root().join("scripts")).env("CARGO_TARGET_DIR", target).env("RUSTC", "false");
    command.env_remove("STENTOR_STAGES").env_remove("CI").output().expect("it runs")
}

#[test]
#[ignore = "needs Python"]
fn each_script_has_help_without_compiling() {
    let folder = |path: &'static str| path.rsplit_once('/').map_or("", |(folder, _)| folder);
    let paths = texts().iter().map(|text| text.path.as_str());
    let scripts = paths.filter(|path| [".ci", "scripts", "scripts/test.d"].contains(&folder(path)));
    let has_help = |path: &&str| {
        let output = run(Command::new("env").arg(format!("../{path}")).arg("--help"));
        output.status.success() && !output.stdout.is_empty() && output.stderr.is_empty()
    };
    let (good, broken): (Vec<_>, Vec<_>) = scripts.partition(has_help);
    assert_none("--help fails", &broken.into_iter().map(str::to_owned).collect::<Vec<_>>());
    assert!(good.contains(&"scripts/run"));
}

#[test]
fn run_without_apt_lists_missing_tools() {
    let script = r#"bare=$CARGO_TARGET_DIR/without-apt
        mkdir -p "$bare"
        ln -sf $(type -P bash dirname grep sed) "$bare"
        env -i PATH="$bare" HOME="$bare" ./run"#;
    let output = run(Command::new("bash").args(["-euc", script]));
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(stderr.contains("gcc or clang") && stderr.contains("https://rustup.rs"), "{stderr}");
    assert_eq!(output.status.code(), Some(1));
}

/// Sample test output. The failed test has run a nested test program, as the federation tests do.
const PRINTED: &str = "running 3 tests
test good ... ok <2.104s>
test lacking ... ok <0.001s>
test bad ... FAILED <11.700s>

successes:

---- good stdout ----
a panic that is meant

---- lacking stdout ----
skipped: no browser

failures:

---- bad stdout ----
the reason
test result: FAILED. 0 passed; 1 failed; 0 ignored; 0 measured; 78 filtered out

test result: FAILED. 2 passed; 1 failed; 0 ignored; 0 measured; 0 filtered out
";

#[test]
fn report_shows_failures_and_counts_them_once() {
    let script = "source lib/stages.sh; stage first true; stage second printf %s \"$0\"; finish";
    let output = run(Command::new("bash").args(["-euc", script, PRINTED]));
    let report = String::from_utf8_lossy(&output.stdout);
    for expected in ["passed  first\n", "FAILED  second", "the reason\n", "skipped: no browser\n"] {
        assert!(report.contains(expected), "{expected}: {report}");
    }
    assert!(report.contains("the slowest tests:\n   11 s  second: bad\n    2 s  second: good\n"), "{report}");
    assert!(
        !report.contains("meant")
            && !report.contains("... ok")
            && report.ends_with("\n1 passed, 1 failed, 1 skipped\n"),
        "{report}"
    );
    assert_eq!(output.status.code(), Some(1));
}

#[test]
fn killed_stage_is_reported_as_failed() {
    let script = "source lib/stages.sh; stage killed sh -c 'kill -9 $$'; finish";
    let mut bash = Command::new("bash");
    // The other test of stages uses the usual folder at the same time.
    bash.args(["-euc", &format!("CARGO_TARGET_DIR+=/killed; {script}")]);
    let report = String::from_utf8_lossy(&run(&mut bash).stdout).into_owned();
    assert!(report.contains("FAILED  killed"), "{report}");
    assert!(report.ends_with("\n0 passed, 1 failed, 0 skipped\n"), "{report}");
}

#[test]
fn package_is_built_with_a_profile_that_fits_the_memory() {
    for (megabytes, cores, expected) in [
        ("24000", "2", "dist 2\n"),
        ("9000", "16", "dist 4\n"),
        ("8999", "2", "release 2\n"),
        ("4096", "4", "release 2\n"),
        ("2048", "2", "release 1\n"),
        ("900", "2", "release 1\n"),
    ] {
        let script = "source lib/memory.sh; fitting_build $0 $1";
        let output = run(Command::new("bash").args(["-euc", script, megabytes, cores]));
        assert_eq!(String::from_utf8_lossy(&output.stdout), expected, "{megabytes} MB, {cores} cores");
    }
}

#[test]
fn image_is_built_for_the_named_memory_unless_a_profile_is_named() {
    for (megabytes, profile, expected) in
        [("3900", "", "release\n"), ("3900", "dist", "dist\n"), ("9000", "", "dist\n"), ("4g", "", "")]
    {
        let script = "source lib/need.sh; source lib/memory.sh; choose_build; echo $profile";
        let variables = [("STENTOR_BUILD_MEGABYTES", megabytes), ("profile", profile)];
        let output = run(Command::new("bash").args(["-euc", script]).envs(variables));
        assert_eq!(String::from_utf8_lossy(&output.stdout), expected, "{variables:?}");
    }
}
