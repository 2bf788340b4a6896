//! Requests of operators that several kinds of entity take, and the other values that travel as JSON.

use super::accounts::Create;
use super::rooms::Found;
use super::{ADMIN, DOMAINS, Flag, Internal, Place, SortedJson, Text};
use crate::administration::ledger::{Content, Entry};
use crate::chores::{Order, reports::Report};
use crate::submission::Submission;
use crate::{registry, webhooks};
use stentor_transfer::{Portion, Progress};
use stentor_xml::{ElementBuilder, Node};

const CHORES: &str = "urn:stentor:chores:1";
const TRANSFER: &str = "urn:stentor:transfer:1";

as_json! { ADMIN; Submission = "submit", registry::Change = "change" }
as_json! { CHORES; Order = "order" -> Outcome, Report = "report" }
as_json! { TRANSFER; Portion = "import" -> Imported }

elements! { CHORES;
    /// The result of an order, as JSON. Each order names its type.
    Outcome = "answer" { json: String = Text }
}

elements! { ADMIN;
    /// A request that the account handles as its own.
    OnBehalf = "on-behalf" { xml: String = Text }
}

elements! { TRANSFER;
    /// How far the import of an entity has come. With `is_plain`, it has taken the portion without any remark.
    Imported = "progress" { is_plain: bool = Flag("plain", "1"), progress: Option<Progress> = SortedJson }
}

elements! { "urn:stentor:webhooks:1";
    /// From any entity to a webhook's queue.
    Announced = "event" { event: Option<webhooks::Event> = SortedJson }
    /// From the courier or an operator to the queue.
    ToQueue = "request" { request: Option<webhooks::backlog::Request> = SortedJson }
}

elements! { DOMAINS;
    /// Erases an entity of a domain that is being removed. With a collection, it deletes only these records. They are a
    /// list in JSON, since their names have characters that XML cannot carry.
    Erase = "erase" { collection: Option<String> = "in", records: String = Text }
}

one_of! {
    /// A request that an account, a room or a node answers by a plain reply, also if it does not exist.
    pub(crate) Special: Erase, Portion, Submission, Create, Found, OnBehalf
}

impl<C: Content> Internal for Entry<C> {
    const NAMESPACE: &str = DOMAINS;
    const NAME: &str = C::ELEMENT;

    fn write(&self, element: ElementBuilder) -> ElementBuilder {
        "after".put(&self.after, element).text(&self.text)
    }

    fn read(element: Node<'_>) -> Option<Self> {
        Some(Self::new(Place::get("after", element)?, element.text()))
    }
}
