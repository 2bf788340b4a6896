//! Each seed does exactly what `digests.txt` says. This holds the server's behaviour still while its code is
//! restructured. `STENTOR_BLESS=1` writes the file.

use crate::series::{many, passing};
use stentor_sim::Options;

#[test]
fn seeds_keep_their_traces() {
    let one = Options { has_digest: true, ..Options::default() };
    let three = Options { members: 3, ..one };
    let modes = [
        ("one", one),
        ("three", three),
        ("calm", Options { is_calm: true, ..three }),
        ("devices", Options { has_devices: true, ..three }),
        ("federated", Options { is_federated: true, ..three }),
    ];
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/simulation/digests.txt");
    let mut text = String::new();
    for seed in 0..many(2, 50) {
        for (name, options) in modes {
            text += &format!("{name} {seed} {:016x}\n", passing(seed, options).digest);
        }
    }
    if std::env::var_os("STENTOR_BLESS").is_some() {
        std::fs::write(path, &text).unwrap();
    }
    let golden = std::fs::read_to_string(path).unwrap();
    let changed: Vec<&str> = text.lines().filter(|line| !golden.lines().any(|it| it == *line)).collect();
    assert_eq!(changed, [""; 0], "these seeds have other traces");
}
