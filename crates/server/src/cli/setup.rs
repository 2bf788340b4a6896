//! `stentor setup`: from the installed package to a domain with a trusted certificate.

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown};
use std::path::Path;
use std::process::Command;
use std::time::Instant;

use serde_json::json;
use stentor_admin::cli::{Failure, Output, Terminal};
use stentor_admin::operations::certificates::{CertificateEntry, Renew, Show};
use stentor_admin::{Context, ControlErrorKind};
use stentor_config::Config;

use super::arguments::SetupArguments;
use super::files::{failure, write};
use super::{ConfigSource, cluster};
use crate::limits::{SETUP_PAUSE, SETUP_TIME};

const LETS_ENCRYPT: &str = "https://acme-v02.api.letsencrypt.org/directory";
/// The configuration of the package's service.
const INSTALLED: &str = "/etc/stentor/stentor.toml";
const SECRET: &str = "certificates.secret";

pub(super) fn run(arguments: &SetupArguments, source: &ConfigSource, output: &Output) -> Result<(), Failure> {
    let (path, before, domain) = (source.path()?, source.read()?.config, &arguments.domain);
    let old = fs::read_to_string(&path).map_err(|error| failure(&path, &error))?;
    let text = edited(&old, &before, arguments).map_err(refused)?;
    let config = Config::parse(&path, &text, &[])?.config;
    if let Some(secret) =
        config.tls.secret_file.as_ref().filter(|it| before.tls.secret_file.is_none() && !it.exists())
    {
        // The server's group owns its data.
        let group = fs::metadata(&config.data).ok().map(|data| data.gid());
        replace(secret, cluster::gossip_line()?.as_bytes(), 0o640, (None, group))?;
    }
    let file = fs::metadata(&path)?;
    replace(
        &fs::canonicalize(&path)?,
        text.as_bytes(),
        file.mode() & 0o777,
        (Some(file.uid()), Some(file.gid())),
    )?;
    if path != Path::new(INSTALLED) || !Path::new("/run/systemd/system").exists() {
        let next = "Start the server, or restart it. `stentor certificate list` then shows the order.";
        return output.print(&json!({ "domain": domain }), |_| {
            vec![format!("written: {}", path.display()), next.to_owned()]
        });
    }
    if !Command::new("systemctl").args(["restart", "stentor"]).status()?.success() {
        return Err(refused(
            "the server does not start; `journalctl -u stentor` says why. Port 80 must be free",
        ));
    }
    output.progress(&format!("ordering a certificate for {domain}"));
    let directory = config.acme.directory.as_deref().unwrap_or(LETS_ENCRYPT);
    let certificate = wait(&mut Terminal::new(config.control.socket.clone(), *output), domain, directory)?;
    output.print(&certificate, |it| {
        vec![
            format!(
                "{domain} has a trusted certificate until {}. It renews itself.",
                it.expires.as_deref().unwrap_or_default()
            ),
            format!("Create an account: sudo stentor user create NAME@{domain}"),
            "Open the console:  sudo stentor console".to_owned(),
        ]
    })
}

fn refused(message: impl Into<String>) -> Failure {
    Failure::new(ControlErrorKind::Refused, message)
}

/// The text of the configuration, with the domain and all that an order needs.
fn edited(text: &str, config: &Config, arguments: &SetupArguments) -> Result<String, String> {
    let first = config.hosts.first().map_or("", |host| &host.domain);
    if config.cluster.is_some() || first != "localhost" && first != arguments.domain {
        return Err(format!(
            "this is for one server whose first domain is localhost or {}. For others, see docs/certificates.md",
            arguments.domain
        ));
    }
    let directory =
        arguments.directory.as_deref().or(config.acme.directory.as_deref()).unwrap_or(LETS_ENCRYPT);
    let settings = [
        ("[[host]]", "acme", Some(json!(true))),
        ("[[host]]", "domain", Some(json!(arguments.domain))),
        ("[tls]", "secret_file", config.tls.secret_file.is_none().then(|| json!(SECRET))),
        ("[acme]", "contact", arguments.email.as_ref().map(|email| json!([format!("mailto:{email}")]))),
        ("[acme]", "terms_agreed", Some(json!(arguments.agree))),
        ("[acme]", "directory", Some(json!(directory))),
    ];
    // TOML writes these values as JSON does.
    let lines = settings
        .into_iter()
        .filter_map(|(header, key, value)| Some((header, key, format!("{key} = {}", value?))));
    Ok(lines.fold(text.to_owned(), |text, (header, key, line)| with_line(&text, header, key, &line)))
}

/// Puts a line into the first section with this header, in place of the one with its key. Comments stay.
fn with_line(text: &str, header: &str, key: &str, line: &str) -> String {
    let mut lines: Vec<&str> = text.lines().collect();
    let Some(start) = lines.iter().position(|it| it.trim_start().starts_with(header)) else {
        return format!("{}\n\n{header}\n{line}\n", text.trim_end());
    };
    let mut section = lines.iter_mut().skip(start + 1).take_while(|it| !it.trim_start().starts_with('['));
    match section.find(|it| it.split_once('=').is_some_and(|(name, _)| name.trim() == key)) {
        Some(old) => *old = line,
        None => lines.insert(start + 1, line),
    }
    lines.join("\n") + "\n"
}

/// Writes a whole file or nothing, with this mode, user and group.
fn replace(
    path: &Path,
    bytes: &[u8],
    mode: u32,
    (user, group): (Option<u32>, Option<u32>),
) -> Result<(), Failure> {
    let new = path.with_extension(format!("new-{}", std::process::id()));
    write(&new, 0o600, bytes)?;
    let placed = chown(&new, user, group)
        .and_then(|()| fs::set_permissions(&new, Permissions::from_mode(mode)))
        .and_then(|()| fs::rename(&new, path));
    placed.inspect_err(|_| drop(fs::remove_file(&new))).map_err(|error| failure(path, &error))
}

/// Waits for the end of the order. After an earlier failure, it asks for a new one at once.
fn wait(terminal: &mut Terminal, domain: &str, directory: &str) -> Result<CertificateEntry, Failure> {
    let (show, begun) = (Show { domain: domain.to_owned() }, Instant::now());
    let failure = |entry: CertificateEntry| {
        entry.error.filter(|_| entry.next_order > Some(Context::timestamp(Context::now() + 2_000)))
    };
    if failure(terminal.call(&show)?).is_some() {
        terminal.call(&Renew { domain: domain.to_owned() })?;
    }
    while begun.elapsed() < SETUP_TIME {
        let entry = terminal.call(&show)?;
        if entry.source == "acme" {
            return Ok(entry);
        }
        if let Some(why) = failure(entry) {
            return Err(refused(format!(
                "no certificate for {domain}: {why}. This machine must reach {directory}, and that authority must \
                 reach port 80 here by the domain's DNS records. Check both, and try again"
            )));
        }
        #[expect(clippy::disallowed_methods, reason = "a command has no other work")]
        std::thread::sleep(SETUP_PAUSE);
    }
    Err(refused("the order goes on; `stentor certificate list` shows its result"))
}

#[cfg(test)]
mod tests {
    use super::*;

    const PACKAGED: &str = include_str!("../../../../packaging/stentor.toml");

    fn parse(text: &str) -> Result<Config, String> {
        Config::parse(Path::new(INSTALLED), text, &[]).map(|it| it.config).map_err(|it| it.to_string())
    }

    fn set_up(text: &str, domain: &str) -> Result<String, String> {
        let email = Some("admin@example.org".to_owned());
        edited(
            text,
            &parse(text)?,
            &SetupArguments { domain: domain.to_owned(), agree: true, email, directory: None },
        )
    }

    #[test]
    fn both_files_get_the_domain_and_the_authority_once() {
        for text in [PACKAGED, include_str!("../../../../config/stentor.toml")] {
            let done = set_up(text, "example.org").unwrap();
            let config = parse(&done).unwrap();
            assert!(
                config.hosts[0].domain == "example.org"
                    && config.hosts[0].acme
                    && config.tls.secret_file.is_some()
            );
            assert_eq!(
                (config.acme.directory.as_deref(), &*config.acme.contact[0]),
                (Some(LETS_ENCRYPT), "mailto:admin@example.org")
            );
            assert_eq!(set_up(&done, "example.org").as_ref(), Ok(&done));
            assert!(set_up(&done, "example.net").is_err());
        }
    }

    #[test]
    fn each_block_of_the_manual_can_be_pasted_into_the_installed_file() {
        assert!(PACKAGED.lines().count() < 30 && parse(PACKAGED).unwrap().admin.listen[0].ip().is_loopback());
        let (installed, mut blocks) = (set_up(PACKAGED, "example.org").unwrap(), 0);
        for page in fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs")).unwrap() {
            let path = page.unwrap().path();
            let page = fs::read_to_string(&path).unwrap_or_default();
            for block in page.split("```toml\n").skip(1).filter_map(|rest| rest.split("```").next()) {
                // Such a block does the work of `stentor setup`.
                let before = if block.contains("[acme]") || block.contains("[[host]]") {
                    PACKAGED
                } else {
                    &installed
                };
                assert_eq!(parse(&format!("{before}\n{block}")).err(), None, "{}:\n{block}", path.display());
                blocks += 1;
            }
        }
        assert!(blocks > 10);
    }
}
