//! "Did you mean": finds the known name that is most similar to an unknown one.

/// The hint `; did you mean x?` with the candidates that are most similar to `name`, each between `quotes`. They
/// may only differ by a few characters, depending on its length. Empty if none is similar.
pub(super) fn suggestion<'a>(name: &str, candidates: impl Iterator<Item = &'a str>, quotes: &str) -> String {
    let nearest = nearest(name, candidates);
    if nearest.is_empty() {
        return String::new();
    }
    let nearest: Vec<_> = nearest.iter().map(|candidate| format!("{quotes}{candidate}{quotes}")).collect();
    format!("; did you mean {}?", nearest.join(" or "))
}

fn nearest<'a>(name: &str, candidates: impl Iterator<Item = &'a str>) -> Vec<&'a str> {
    let tolerated = name.chars().count().div_ceil(3).clamp(1, 4);
    let near: Vec<_> = candidates
        .filter(|candidate| name.len() <= candidate.len() + 4 * tolerated)
        .map(|candidate| (strsim::levenshtein(name, candidate), candidate))
        .filter(|(distance, _)| *distance <= tolerated)
        .collect();
    let least = near.iter().map(|(distance, _)| *distance).min();
    near.into_iter()
        .filter(|(distance, _)| Some(*distance) == least)
        .map(|(_, candidate)| candidate)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_near_a_known_one_are_suggested() {
        let known = ["domain", "certificate", "key", "keep"];
        let check = |name: &str, expected: &[&str]| {
            assert_eq!(nearest(name, known.into_iter()), expected, "{name}");
        };
        check("domian", &["domain"]);
        check("certificat", &["certificate"]);
        check("kep", &["key", "keep"]);
        check("kee", &["key", "keep"]);
        check("keeep", &["keep"]);
        check("x", &[]);
        check("", &[]);
        check("something_else", &[]);
        check(&"d".repeat(10_000), &[]);
        assert_eq!(suggestion("kep", known.into_iter(), "\""), "; did you mean \"key\" or \"keep\"?");
        assert_eq!(suggestion("x", known.into_iter(), ""), "");
    }
}
