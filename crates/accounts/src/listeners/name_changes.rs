//! Notifies the server when an account's names may have changed, so that it updates its index of names.

use crate::user::{AccountFact, AccountListener, AccountView};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::accounts::NameChangeNotice;
use stentor_xmpp::is_guest;

/// Sends the notices. One can be lost in a crash, so the index is also checked daily.
#[derive(Default)]
pub(crate) struct NameChangeListener;

impl AccountListener for NameChangeListener {
    #[inline]
    fn on_fact(account: &mut AccountView<'_, Self>, fact: AccountFact<'_>) {
        let is_change = matches!(
            fact,
            AccountFact::Created
                | AccountFact::Removed
                | AccountFact::ImportBatchEnd
                | AccountFact::ProfileChanged
                | AccountFact::AssignedNameChanged
        );
        if is_change && !is_guest(account.jid()) {
            let notice = NameChangeNotice {}.to_iq().with_from(account.jid().to_jid());
            account.out.call(notice);
        }
    }
}
