//! The name under which the server puts an account on rosters. All these elements are from format level 7.

elements! { "urn:stentor:names:1";
    /// Sets the name that an administrator gives the account. Without one, rosters follow its profile again.
    AssignName = "assign" -> () { name: Option<String> }
    /// From an account to a contact: the name under which it appears now. It is in a reliable presence, so that blocks
    /// and boundaries apply to it.
    ContactNameUpdate = "update" { name: String }
    /// In a presence from an account that may have missed a [`ContactNameUpdate`]: asks for one.
    ContactNameRequest = "request" {}
}
