//! Ties a backend's registration to a session of Bind 2 (XEP-0386). The backend knows only the name that the app asks for,
//! such as `phone`, and the server makes the resource `phone/SUFFIX` of that tag. So the registration moves to that
//! resource, and is from then on like one that the app has made itself.
//!
//! The suffix depends on the id of the installation, which many apps choose anew at each start. So a new suffix may be
//! the same phone or another one, and the registration follows it unless there is proof of two phones: the present one
//! is still connected, or the first one has come back. Only removing the present one ends it, since an app that is
//! installed anew leaves its first installation in the list of devices.

use super::PushView;
use super::xep_0357_push::PushRegistration;
use crate::user::Resource;
use serde::{Deserialize, Serialize};
use stentor_xmpp::{BareJid, has_device_name};

/// The tag of a registration that has moved to a resource with that tag.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct TagLink {
    pub tag: Box<str>,
    /// The first resource that had the registration while it was connected.
    first: Option<Box<str>>,
    /// True if that one has come back after another. The registration then stays with it.
    is_final: bool,
}

impl PushRegistration {
    /// The resource or the tag under which it was registered.
    pub(super) fn name(&self) -> &str {
        self.tag_link.as_ref().map_or(&self.resource, |link| &link.tag)
    }

    /// The first connected resource that had it by its tag.
    pub(super) fn first_resource(&self) -> Option<&str> {
        self.tag_link.as_ref()?.first.as_deref()
    }

    /// True if both are for one client, as the registrations for messages and for calls are.
    pub(super) fn has_same_client(&self, other: &Self) -> bool {
        self.resource == other.resource || self.name() == other.name()
    }

    /// True if a backend has made it. `push.register` repeats the name as the node, which tells its registrations also
    /// among those that an earlier release has stored.
    fn is_by_backend(&self, account: &BareJid) -> bool {
        self.has_name_as_node() && self.own_device(account).is_some()
    }

    /// True if its node is its name, as `push.register` sets it.
    pub(super) fn has_name_as_node(&self) -> bool {
        *self.node == *self.name()
    }

    /// True if it has to move to this resource, whose client is awake.
    fn follows(&self, name: &str, account: &BareJid, resources: &[Resource]) -> bool {
        if !has_device_name(name, self.name()) || !self.is_by_backend(account) {
            return false;
        }
        if *self.resource == *name {
            return self.tag_link.as_ref().is_some_and(|link| link.first.is_none());
        }
        let is_connected =
            |resource: &Resource| resource.name() == &*self.resource && resource.session.is_some();
        let is_kept =
            self.tag_link.as_ref().is_some_and(|link| link.is_final) || resources.iter().any(is_connected);
        self.first_resource() == Some(name) || !is_kept
    }

    /// Moves it to a resource with its tag. One without a connection may be a lost phone, so it does not count as the first.
    fn move_to(&mut self, name: &str, is_connected: bool) {
        let is_final = self.first_resource() == Some(name);
        let first = self.first_resource().or(is_connected.then_some(name)).map(Into::into);
        self.tag_link = Some(TagLink { tag: self.name().into(), first, is_final });
        self.resource = name.into();
    }
}

impl PushView<'_> {
    /// Moves the registrations with the tag of this resource to it. Its client is awake.
    pub(super) fn follow_tag(&mut self, name: &str) {
        let following = self.clients.iter().filter(|client| client.follows(name, self.jid(), self.clients()));
        let numbers: Vec<u8> = following.map(|client| client.number).collect();
        if numbers.is_empty() {
            return;
        }
        for client in &mut self.clients {
            if numbers.contains(&client.number) {
                client.move_to(name, true);
            }
        }
        self.store_registrations();
    }

    /// Makes the present resource of each registration its first, if the first one matches.
    pub(super) fn forget_first_resources(&mut self, predicate: impl Fn(&str) -> bool) {
        for client in &mut self.clients {
            if let Some(link) = &mut client.tag_link
                && link.first.as_deref().is_some_and(&predicate)
            {
                link.first = Some(client.resource.clone());
            }
        }
    }

    /// Gives a backend's new registration its resource: the one that its device had so far, or else the newest with its tag.
    pub(super) fn link_tag(&self, new: &mut PushRegistration) {
        if !new.is_by_backend(self.jid()) {
            return;
        }
        let device = new.device.as_ref().and_then(|device| device.id());
        let is_repeated = |old: &&PushRegistration| {
            old.name() == new.name() && old.device.as_ref().and_then(|device| device.id()) == device
        };
        if let Some(old) = self.clients.iter().find(is_repeated).filter(|old| old.tag_link.is_some()) {
            new.resource.clone_from(&old.resource);
            // A phone can keep its token when the app is installed anew, which changes the suffix.
            new.tag_link = old.tag_link.clone().map(|link| TagLink { is_final: false, ..link });
            return;
        }
        let tagged = self.clients().iter().filter(|resource| has_device_name(resource.name(), &new.resource));
        let newest = tagged.max_by_key(|resource| (resource.session.is_some(), resource.since));
        if let Some(resource) = newest.filter(|resource| resource.name() != &*new.resource) {
            new.move_to(resource.name(), resource.session.is_some());
        }
    }
}
