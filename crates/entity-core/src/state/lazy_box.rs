//! A lazily allocated box for a value that most entities never need.

use std::collections::BTreeSet;
use std::ops::{Deref, DerefMut};

/// A value that stays empty in most entities. Until somebody changes it, it takes only the memory of a pointer.
#[derive(Clone, Debug)]
pub struct LazyBox<T>(Option<Box<T>>);

/// A type of which all entities can share an empty value.
pub trait ConstEmpty: Default + 'static {
    /// The shared empty value. It equals the default.
    const EMPTY: &'static Self;
}

impl<T> LazyBox<T> {
    /// A box with this value.
    pub fn new(value: T) -> Self {
        Self(Some(Box::new(value)))
    }
}

impl<T> Default for LazyBox<T> {
    fn default() -> Self {
        Self(None)
    }
}

impl<T: ConstEmpty + PartialEq> From<T> for LazyBox<T> {
    fn from(value: T) -> Self {
        Self((value != *T::EMPTY).then(|| Box::new(value)))
    }
}

impl<T: ConstEmpty> Deref for LazyBox<T> {
    type Target = T;

    fn deref(&self) -> &T {
        self.0.as_deref().unwrap_or(T::EMPTY)
    }
}

impl<T: ConstEmpty> DerefMut for LazyBox<T> {
    fn deref_mut(&mut self) -> &mut T {
        self.0.get_or_insert_default()
    }
}

impl<T: 'static> ConstEmpty for BTreeSet<T> {
    const EMPTY: &'static Self = &Self::new();
}

impl<T: 'static> ConstEmpty for Vec<T> {
    const EMPTY: &'static Self = &Self::new();
}
