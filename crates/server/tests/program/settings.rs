//! Generates `docs/settings.md` from the program's settings and from their explanations in the examples.
//! `TIDY_WRITE=1 cargo test --profile ci -p stentor-server --test program settings::` writes it.

use std::fmt::Write as _;
use std::path::Path;

use stentor_config::{Config, ReloadMode, SettingInfo};

const STANDALONE: &str = include_str!("../../../../config/stentor.toml");
const MEMBER: &str = include_str!("../../../../config/cluster.toml");

const BEGINNING: &str = "\
# Settings

All settings are in one file. With the Debian package, this is `/etc/stentor/stentor.toml`. `stentor init` writes a short one,
to which you add what you need. `stentor check` reports each error in it with its line number.

After a change, run `stentor reload`. It lists the changes that need a restart. Below, such settings are marked *restart*.

A setting is shown with its default, unless it is marked *example* or is required, as `domain` and most of `[cluster]` are.

An environment variable can also set each setting, and overrides the file: `STENTOR__LOG__FILTER=debug` sets `filter` in
`[log]`, and `STENTOR__HOST__0__KEEP=false` sets `keep` of the first host.

<!-- Made by TIDY_WRITE=1 cargo test --profile ci -p stentor-server --test program settings:: -->
";

/// Adds the settings that `example` explains to the page. Settings that are already on the page are left out.
fn describe(example: &str, page: &mut String, left: &mut Vec<SettingInfo>) {
    let mut section = String::new();
    // Several sections have a setting of the same name, so a setting's heading ends with its section.
    let mut heading_suffix = String::new();
    let mut heading = String::new();
    let mut text = Vec::new();
    let mut is_example = false;
    for line in example.lines() {
        // A comment has a space after its `#`. A setting that is commented out has none.
        if let Some(prose) = line.strip_prefix("# ") {
            text.push(prose.replace(" (restart)", ""));
            continue;
        }
        let line = line.trim_start_matches('#');
        if line.starts_with('[') {
            section = line.trim_matches(['[', ']']).to_owned() + ".";
            heading_suffix = format!(" in `{line}`");
            heading = format!("\n## `{line}`\n");
            if page.contains(&heading) {
                heading = format!("\n## `{line}` in cluster.toml\n");
            }
            if !text.is_empty() {
                heading.push_str(&format!("\n{}\n", text.join("\n")));
            }
        } else if let Some((key, value)) = line.split_once(" = ") {
            let name = format!("{section}{key}");
            if let Some(index) = left.iter().position(|setting| setting.name == name) {
                let setting = left.remove(index);
                let is_first = !heading.is_empty();
                page.push_str(&std::mem::take(&mut heading));
                if !text.is_empty() {
                    // An explanation also covers the settings that follow it directly.
                    is_example = text.join(" ").contains("No default");
                    page.push_str(&format!("\n### `{key}`{heading_suffix}\n\n{}\n\n", text.join("\n")));
                } else if is_first {
                    is_example = false;
                    page.push('\n');
                }
                let restart = if setting.reload == ReloadMode::Restart { " *restart*" } else { "" };
                let example = if is_example { " *example*" } else { "" };
                writeln!(page, "- `{key} = {value}`{example}{restart}  \n  Allowed: {}", setting.allowed)
                    .expect("a string takes all");
            }
        }
        text.clear();
    }
}

#[test]
fn manual_has_every_setting() {
    let mut left = Config::settings();
    let mut page = BEGINNING.to_owned();
    describe(STANDALONE, &mut page, &mut left);
    describe(MEMBER, &mut page, &mut left);
    assert_eq!(left, [], "settings that no example has");

    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/settings.md");
    if std::env::var_os("TIDY_WRITE").is_some() {
        std::fs::write(&file, page).expect("written");
        return;
    }
    let kept = std::fs::read_to_string(&file).expect("the page is there");
    assert!(kept == page, "docs/settings.md is not in step: TIDY_WRITE=1 writes it");
}
