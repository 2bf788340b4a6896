//! The old versions of objects. A bucket with versioning does not delete an object, but hides it behind a delete marker.

use roxmltree::{Document, Node};

use super::BucketError;
use super::s3::S3Client;

/// A version of an object, or a delete marker.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct ObjectVersion {
    pub(super) object: String,
    id: String,
    is_delete_marker: bool,
}

/// A part of a list of versions (`ListObjectVersions`).
#[derive(Debug, PartialEq, Eq)]
struct VersionListPage {
    versions: Vec<ObjectVersion>,
    /// The object and the version after which the next page begins. `None`: this is the last one.
    next: Option<(String, String)>,
}

impl VersionListPage {
    fn parse(response: &str) -> Option<Self> {
        let document = Document::parse(response).ok()?;
        let root = document.root_element();
        if root.tag_name().name() != "ListVersionsResult" {
            return None;
        }
        let mut versions = Vec::new();
        for entry in root.children() {
            if let kind @ ("Version" | "DeleteMarker") = entry.tag_name().name() {
                let (object, id) = child_text(entry, "Key").zip(child_text(entry, "VersionId"))?;
                versions.push(ObjectVersion { object, id, is_delete_marker: kind == "DeleteMarker" });
            }
        }
        let next = match child_text(root, "IsTruncated").as_deref() {
            Some("true") => {
                Some(child_text(root, "NextKeyMarker").zip(child_text(root, "NextVersionIdMarker"))?)
            }
            _ => None,
        };
        Some(Self { versions, next })
    }
}

fn child_text(parent: Node<'_, '_>, name: &str) -> Option<String> {
    parent.children().find(|child| child.tag_name().name() == name)?.text().map(str::to_owned)
}

impl S3Client {
    /// The versions of the wanted objects among those whose names begin with `prefix`.
    pub(super) async fn list_versions(
        &self,
        prefix: &str,
        is_wanted: impl Fn(&str) -> bool,
    ) -> Result<Vec<ObjectVersion>, BucketError> {
        let mut versions = Vec::new();
        let mut after: Option<(String, String)> = None;
        loop {
            let mut parameters = vec![("prefix", prefix), ("versions", "")];
            if let Some((object, id)) = &after {
                parameters.extend([("key-marker", &**object), ("version-id-marker", id)]);
            }
            parameters.sort_unstable();
            let page = self.read_list(&parameters, VersionListPage::parse).await?;
            versions.extend(page.versions.into_iter().filter(|version| is_wanted(&version.object)));
            after = page.next;
            if after.is_none() {
                return Ok(versions);
            }
        }
    }

    /// Deletes these versions for good.
    pub(super) async fn remove_versions(&self, mut versions: Vec<ObjectVersion>) -> Result<(), BucketError> {
        // Without its delete marker, a version would be visible again.
        versions.sort_by_key(|version| version.is_delete_marker);
        for version in versions {
            self.delete(&version.object, &[("versionId", &version.id)]).await?;
        }
        Ok(())
    }

    /// Deletes all versions of an object.
    pub(super) async fn remove_versions_of(&self, object: &str) -> Result<(), BucketError> {
        self.remove_versions(self.list_versions(object, |listed| listed == object).await?).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn page_has_versions_markers_and_its_end() {
        let entries = "<Version><Key>a</Key><VersionId>1</VersionId></Version>\
                       <DeleteMarker><Key>b</Key><VersionId>2</VersionId></DeleteMarker>";
        let parse = |more| {
            VersionListPage::parse(&format!("<ListVersionsResult>{entries}{more}</ListVersionsResult>"))
        };
        let end = "<IsTruncated>true</IsTruncated><NextKeyMarker>b</NextKeyMarker>\
                   <NextVersionIdMarker>2</NextVersionIdMarker>";
        let page = parse(end).unwrap();
        let found =
            Vec::from_iter(page.versions.iter().map(|one| (&*one.object, &*one.id, one.is_delete_marker)));
        assert_eq!(found, [("a", "1", false), ("b", "2", true)]);
        assert_eq!(page.next, Some(("b".to_owned(), "2".to_owned())));
        assert_eq!(parse("").unwrap().next, None);
        assert_eq!(parse("<IsTruncated>true</IsTruncated>"), None, "the rest cannot be requested");
        assert_eq!(VersionListPage::parse("<ListBucketResult/>"), None);
    }
}
