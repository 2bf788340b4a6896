//! The stored form of an account, as far as others need it: operations, logins, and other entities read these records
//! without loading the account. The account's behaviour is in the crate `accounts`.

mod archive_coverage;
mod creation;
mod disabled;
mod external;
mod former_user;
pub mod invitations;
mod memberships;
mod online;
mod password_change;
pub mod profile;
mod records;
pub mod relayed_authors;
mod removed;
pub mod status;

pub use archive_coverage::ArchiveCoverage;
pub use creation::CreationRecord;
pub use disabled::{
    DELETED_REASON, DISABLED, DisableCause, DisabledBy, DisabledRecord, Disabling, PendingDeletion,
};
pub use external::{EXTERNAL, ExternalIdentity};
pub use former_user::{DormantRights, FormerUserRecord};
pub use memberships::{GroupMemberships, RestrictionScope};
pub use online::is_online;
pub use password_change::{PASSWORD_WAS_RESET, is_new_password};
pub use records::{CREDENTIALS, GUEST_CREDENTIALS, ROLE, SUSPENDED, collection};
pub use removed::{
    NOT_ERASED, REMOVED, UploadCleanup, is_imported_removal, is_issued_before_removal, is_name_reserved,
    removed_name_query,
};
