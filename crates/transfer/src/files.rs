//! The transport of the content of uploaded files, in base64 chunks.

use serde::{Deserialize, Serialize};

/// Bytes of a part before it is encoded.
pub const CHUNK_BYTES: usize = 512 << 10;

/// A request to the storage of uploaded files.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FileRequest {
    /// List the slots of this account's files.
    List(String),
    /// Read the name that the uploader gave to a file.
    Name {
        /// Its owner.
        account: String,
        /// The random part of its address.
        slot: String,
    },
    /// Read a part of a file. Behind its end, the part is empty.
    Read {
        /// The random part of its address.
        slot: String,
        /// The first byte.
        offset: u64,
    },
    /// Store the next part of a file. The file exists with its last part.
    Write {
        /// Its owner.
        account: String,
        /// The random part of its old address.
        slot: String,
        /// The name that its uploader gave it, if that is known.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        name: Option<String>,
        /// Its size.
        bytes: u64,
        /// The bytes before this part.
        offset: u64,
        /// The part.
        part: String,
    },
}

/// The response to a [`FileRequest`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FileResponse {
    /// The slots of an account's files.
    Slots(Vec<String>),
    /// The name of a file, if it is known.
    Name(Option<String>),
    /// A part of a file.
    Part(String),
    /// There is no such file.
    Missing,
    /// The part is taken, and more must follow.
    More,
    /// The whole file is stored, now or since an earlier import.
    Stored,
}
