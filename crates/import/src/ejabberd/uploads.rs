//! The folder of mod_http_upload: `OWNER/RANDOM/NAME`. The owner is the SHA-1 of an address, or a localpart.

use crate::collector::ImportCollector;
use crate::error::Result;
use crate::source::entries;
use sha1::{Digest, Sha1};
use std::path::Path;
use stentor_transfer::TransferOwner;

/// Reads the folder, once all accounts are known.
pub(crate) fn read_uploads(folder: &Path, collector: &ImportCollector<'_>) -> Result {
    collector.for_each_account(|jid| {
        let names = [
            data_encoding::HEXLOWER.encode(&Sha1::digest(jid)),
            jid.split('@').next().unwrap_or(jid).to_owned(),
        ];
        for name in names {
            let key = format!("uploads {name}");
            let is_shared = collector.remembered::<(String, bool)>(&key)?.is_some();
            collector.remember(&key, &(jid, is_shared))?;
        }
        Ok(())
    })?;
    let name = |path: &Path| path.file_name().unwrap_or_default().to_string_lossy().into_owned();
    for files in entries(folder)? {
        let owner = collector.remembered::<(String, bool)>(&format!("uploads {}", name(&files)))?;
        let owner = if files.is_dir() { owner } else { None };
        let Some((owner, is_shared)) = owner else {
            collector.report_omitted(files.display(), "files: their owner has no account")?;
            continue;
        };
        // The folder does not say who has uploaded a file. Leaving the files out would break their links.
        if is_shared {
            let reason =
                "files: several domains have an account of this name, and this one gets the files of all";
            collector.report_changed(&owner, reason);
        }
        let owner = TransferOwner::Account(owner);
        for slot in entries(&files)? {
            let mut files = if slot.is_dir() && !slot.is_symlink() { entries(&slot)? } else { Vec::new() };
            files.sort_by_key(|file| name(file).starts_with("thumb_"));
            match files.split_first() {
                Some((file, others)) => {
                    collector.add_file(&owner, &name(&slot), Some(name(file).as_str()), file)?;
                    others.iter().try_for_each(|other| {
                        collector.report_omitted(other.display(), "thumbnails of files")
                    })?;
                }
                None => collector.report_omitted(slot.display(), "files: this is no folder with a file")?,
            }
        }
    }
    Ok(())
}
