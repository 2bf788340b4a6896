//! The collections of a room's records, and the names of the records that others read.

/// Collections of a room's records, besides those of reliable delivery.
pub mod collection {
    use stentor_engine::Collection;
    /// Single records: the room itself, its configuration, its subject.
    pub const ROOM: Collection = Collection("room");
    /// One record for each person, or domain, with an affiliation.
    pub const AFFILIATIONS: Collection = Collection("affiliations");
    /// One record for each person to whom a moderator gave voice, or from whom one revoked it.
    pub const VOICES: Collection = Collection("voices");
    /// One record for each client in the room.
    pub const OCCUPANTS: Collection = Collection("occupants");
    /// One record for each of the last nicknames that have disappeared.
    pub const LEFT: Collection = Collection("left");
    /// A record for each client that is entering while it gets a long list, and one for each client whose server has
    /// not acknowledged the response to its join request.
    pub const ENTERING: Collection = Collection("entering");
    /// One record for each other server that has not acknowledged all messages.
    pub const READERS: Collection = Collection("readers");
    /// One record for each nickname whose last presence another server has not acknowledged.
    pub const UNCONFIRMED: Collection = Collection("unconfirmed");
    /// One record for each reliable message that is sent on behalf of somebody.
    pub const RELAYED_MESSAGES: Collection = Collection("errands");
}

/// The prefix of the name of each subscriber's record, in the collection `room`.
pub const SUBSCRIBER_PREFIX: &str = "subscriber ";
