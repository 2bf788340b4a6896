//! Links in the manual must lead to an existing file, and to an existing heading in it.

use crate::assert_none;
use crate::repository::{RepositoryFile, root, texts};
use std::path::Path;

/// The name of a heading in links: lower-case letters, digits and `_`, with `-` for each space.
fn anchor(heading: &str) -> String {
    let heading = heading.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
    heading.chars().filter(|character| character.is_alphanumeric() || "-_".contains(*character)).collect()
}

/// The targets of `[text](target)`, without web addresses.
fn targets(file: &RepositoryFile) -> impl Iterator<Item = &str> {
    let after = file.content.split("](").skip(1);
    after.filter_map(|rest| rest.split_once(')')).map(|(target, _)| target).filter(|to| !to.contains("://"))
}

fn has_heading(page: &str, wanted: &str) -> bool {
    page.lines().any(|line| line.starts_with('#') && anchor(line) == wanted)
}

#[test]
fn link_targets_exist() {
    let mut broken = Vec::new();
    for text in texts().iter().filter(|text| text.path.ends_with(".md")) {
        let folder = root().join(Path::new(&text.path).parent().unwrap_or(Path::new("")));
        for target in targets(text) {
            let (file, heading) = target.split_once('#').unwrap_or((target, ""));
            let file = if file.is_empty() { root().join(&text.path) } else { folder.join(file) };
            let is_there = match heading {
                "" => file.exists(),
                _ => std::fs::read_to_string(&file).is_ok_and(|page| has_heading(&page, heading)),
            };
            if !is_there {
                broken.push(format!("{}: {target}", text.path));
            }
        }
    }
    assert_none("a link that leads nowhere", &broken);
}
