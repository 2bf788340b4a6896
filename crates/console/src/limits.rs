//! The limits of this crate, with their reasons.

use std::time::Duration;

/// Rows of a list on one page.
pub(crate) const PAGE_ROWS: usize = 50;

/// Accounts that a form offers to pick. Others are typed.
pub(crate) const SUGGESTED_ACCOUNTS_MAX: usize = 200;

/// Groups that a form offers to pick. It is one page of their list, and leaves space in [`FIELDS_MAX`].
pub(crate) const SUGGESTED_GROUPS_MAX: usize = 500;

/// Selected accounts that a form names. It counts the others.
pub(crate) const SELECTED_NAMED_MAX: usize = 30;

/// Accounts up to which a page counts the active ones at once. With more, it has a button.
pub(crate) const INLINE_COUNT_ACCOUNTS_MAX: usize = 500;

/// Lines of a command's output that a page shows as sentences.
pub(crate) const SENTENCES_MAX: usize = 20;

/// How long the first page waits for the number of active accounts.
pub(crate) const ACTIVITY_TIMEOUT: Duration = Duration::from_secs(2);

/// Log warnings that the first page shows.
pub(crate) const WARNINGS_DISPLAYED_MAX: usize = 10;

/// Unreachable servers that the first page names. The page of other servers has all.
pub(crate) const UNREACHABLE_NAMED_MAX: usize = 3;

/// Bytes of a form that belongs to no operation. It fits the longest address and password.
pub(crate) const LOGIN_BYTES_MAX: usize = 16 * 1024;

/// Fields of a form, and parameters of a page. The largest form has a box for each account to pick.
pub(crate) const FIELDS_MAX: usize = 1_000;

/// The longest time from the head of a request to the end of its form. A form may hold a file of accounts.
pub(crate) const FORM_TIMEOUT: Duration = Duration::from_secs(60);

/// Bytes of a message that a cookie carries to the next page. Browsers keep 4 KiB. A longer one gets its own page.
pub(crate) const FLASH_BYTES_MAX: usize = 512;

/// The timeout for looking up a login in the store. After it, the page reports that the database does not respond.
pub(crate) const STORE_TIMEOUT: Duration = Duration::from_secs(5);

/// Bytes of a button's text. A longer one does not fit a phone.
pub(crate) const BUTTON_BYTES_MAX: usize = 28;

/// Bytes of a form on the page of an account. Its script makes a picture of about 15,000.
pub(crate) const ACCOUNT_FORM_BYTES_MAX: usize = 100_000;

/// Characters of the name that a user enters on the account page.
pub(crate) const NAME_CHARS_MAX: usize = 100;

/// The number of open invitations at which a user can create no more on the account page.
pub(crate) const OWN_INVITATIONS_MAX: usize = 20;

/// The people of one cohort whom the summary of a preview names. A link leads to the rows of the others.
pub(crate) const COHORT_NAMED_MAX: usize = 3;

/// The time before its end from which a certificate is marked, unless the server renews it. It outlasts a holiday.
pub(crate) const CERTIFICATE_WARNING_TIME: Duration = Duration::from_hours(14 * 24);

/// Bytes of the address to which a login returns. Proxies take 4 KiB of headers, and encoding can triple it.
pub(crate) const RETURN_ADDRESS_BYTES_MAX: usize = 1_000;
