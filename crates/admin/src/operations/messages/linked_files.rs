//! Finds the files that belong to a message: those that it links, and that its author has uploaded. Anybody can link
//! another person's file, which must not be deleted for that.

use std::collections::BTreeSet;

use stentor_http::UploadAdminError;
use stentor_xmpp::BareJid;

use super::files::{FileEntry, UploadName};
use crate::{AdminContext, AdminRole, Caller, OperationResult};

/// The names of the uploads that the XML of a message may link, in its text or in an element such as that of XEP-0066.
fn linked_names(xml: &str) -> BTreeSet<String> {
    let words = xml.split(|character: char| character.is_whitespace() || "<>'\"".contains(character));
    let links = words.filter(|word| word.contains("://"));
    links.filter_map(|link| link.parse::<UploadName>().ok()).map(|name| name.0).collect()
}

/// The files of `author` that a message links, as far as they are online and the caller may delete them.
pub(crate) async fn linked_files(
    context: &AdminContext,
    caller: &Caller,
    author: &BareJid,
    xml: &str,
) -> OperationResult<Vec<FileEntry>> {
    let names = linked_names(xml);
    let may_delete = context.hosts().get(author.domain()).is_some()
        && caller.has_rights(AdminRole::Moderate, Some(author.domain()));
    let Some(uploads) = &context.files else { return Ok(Vec::new()) };
    if names.is_empty() || !may_delete {
        return Ok(Vec::new());
    }
    let mut files = match uploads.list(author.to_string()).await {
        Err(UploadAdminError::Disabled) => Vec::new(),
        files => files?,
    };
    files.retain(|file| names.contains(&file.name));
    if files.is_empty() {
        return Ok(Vec::new());
    }
    let mut file_names = uploads.file_names(author.to_string()).await?;
    Ok(files
        .into_iter()
        .map(|file| FileEntry { file_name: file_names.remove(&file.name), ..file.into() })
        .collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn links_are_found_in_texts_and_attributes() {
        let name = "-123456789abcdefghijklmnopqrst_v";
        for (xml, is_found) in [
            ("<body>Look (https://example.org/upload/NAME/a.jpg)!</body>", true),
            ("<x xmlns='jabber:x:oob'><url>https://example.org/upload/NAME/a.jpg</url></x>", true),
            ("<url-data target='aesgcm://example.org/upload/NAME/a.jpg#01'/>", true),
            ("<body>NAME</body>", false),
        ] {
            assert_eq!(linked_names(&xml.replace("NAME", name)).contains(name), is_found, "{xml}");
        }
    }
}
