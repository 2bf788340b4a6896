//! Uploads of files (XEP-0363): who may upload what, and where the files are kept.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use stentor_config::{Config, HostConfig, UploadConfig, uploads_at};
use stentor_http::{Share, UploadPlace, UploadSettings};
use stentor_upload::SlotKey;

use super::components;
use super::error::{Unusable, unusable};

/// The upload services, which give slots to clients: `upload.` and the domain of each host whose accounts may upload
/// files.
pub(crate) fn services(config: &Config, key: &SlotKey) -> BTreeMap<Box<str>, stentor_entities::Uploads> {
    let service = |host: &HostConfig| stentor_entities::Uploads {
        host: host.domain.as_str().into(),
        key: key.clone(),
        url: format!("{}/upload", config.web.url(&host.domain)).into(),
        bytes_max: host.upload.file_bytes_max,
    };
    let hosts = config.hosts.iter();
    hosts.filter_map(|host| Some((uploads_at(config, host)?.into(), service(host)))).collect()
}

/// The uploaded files of all hosts. `None` if no host allows uploads. If a single host has turned them off, its
/// existing files stay until they expire.
pub(crate) fn settings(config: &Config, key: SlotKey) -> Result<Option<UploadSettings>, Unusable> {
    if config.hosts.iter().all(|host| host.upload.file_bytes_max == 0) {
        return Ok(None);
    }
    let bucket = config.s3.open().map_err(|why| unusable(Path::new("s3.credentials_file"), why))?;
    let place = bucket.map_or_else(|| UploadPlace::Folder(config.web.uploads.clone()), UploadPlace::Bucket);
    place.prepare().map_err(|error| unusable(&config.web.uploads, error))?;
    Ok(Some(UploadSettings { place, key, domains: shares(config) }))
}

/// The limits for the files of an account, by domain. A component also uploads files in its own name. It has the limits
/// of an account of its host.
fn shares(config: &Config) -> BTreeMap<String, Share> {
    let share = |upload: &UploadConfig| Share {
        bytes_max: upload.account_bytes_max,
        keep: Duration::from_secs(upload.keep_days * 24 * 3_600),
    };
    let hosts = config.hosts.iter().map(|host| (host.domain.clone(), share(&host.upload)));
    let mut shares: BTreeMap<String, Share> = hosts.collect();
    for (domain, component) in components::known(config) {
        if let Some(share) = shares.get(&*component.host).copied() {
            shares.insert(domain.into(), share);
        }
    }
    shares
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Without a share, each upload of a bridge would remove its earlier files.
    #[test]
    fn components_have_the_share_of_an_account() {
        let text = "[components]\nsecrets = { 'irc.example.org' = 's' }\n\
                    names = { 'irc.example.org' = ['people.example.org'] }\n[[host]]\ndomain = 'example.org'\n";
        let config = Config::parse(Path::new("/s.toml"), text, &[]).expect("no mistakes").config;
        let shares = shares(&config);
        for domain in ["example.org", "irc.example.org", "people.example.org"] {
            let bytes = shares.get(domain).map(|share| share.bytes_max);
            assert_eq!(bytes, Some(UploadConfig::default().account_bytes_max), "{domain}");
        }
    }
}
