//! The rights of components over a user: delegated namespaces and privileges.

mod xep_0355_delegation;
mod xep_0355_discovery;
mod xep_0356_privileges;

use crate::seldom::Seldom;
use xep_0355_delegation::Delegated;
use xep_0356_privileges::OnBehalf;

pub(crate) use xep_0355_delegation::{FEATURE as DELEGATION, announced_delegations, delegating_account};
pub(crate) use xep_0355_discovery::Place;
pub(crate) use xep_0356_privileges::{FEATURE as PRIVILEGES, announced_privileges};

/// The open requests between a user and components.
#[derive(Debug, Default)]
pub(crate) struct Components {
    /// Requests that components have sent in the user's name.
    on_behalf: Seldom<OnBehalf>,
    /// Questions to components about delegated namespaces.
    delegated: Seldom<Delegated>,
}

impl Components {
    /// A number that no other request of a component gets, until the user is loaded again.
    pub(crate) fn next_number(&mut self) -> u64 {
        self.on_behalf.last += 1;
        self.on_behalf.last
    }
}
