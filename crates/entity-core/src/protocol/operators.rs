//! Requests of operators that several kinds of entity handle, and the other values that are sent as JSON.

use super::accounts::{CreateExternalAccount, RecordFormerUser, RemoveFormerUser};
use super::declarations::RoomDeclaration;
use super::rooms::CreateRoom;
use super::{
    ADMIN, DOMAINS, FieldCodec, FlagAttribute, InternalElement, SortedJsonContent, TextChildren, TextContent,
};
use crate::admin_tasks::AdminCommand;
use crate::admin_tasks::reports::UserReport;
use crate::administration::ledger::{LedgerChangeRequest, LedgerContent};
use crate::submission::StanzaSubmission;
use crate::{Hosts, registry, webhooks};
use stentor_engine::LogId;
use stentor_transfer::{ImportBatch, ImportProgress};
use stentor_xml::{ElementBuilder, ElementRef};
use stentor_xmpp::{BareJid, IqType, Stanza, StanzaKind};

const ADMIN_TASKS: &str = "urn:stentor:chores:1";
const TRANSFER: &str = "urn:stentor:transfer:1";
const WEBHOOKS: &str = "urn:stentor:webhooks:1";

as_json! { ADMIN; StanzaSubmission = "submit", registry::RegistryRequest = "change" }
as_json! { ADMIN_TASKS; AdminCommand = "order" -> AdminTaskResponse, UserReport = "report" }
as_json! { TRANSFER; ImportBatch = "import" -> ImportBatchResponse }

elements! { ADMIN_TASKS;
    /// The result of an admin command, as JSON. Each command names its type.
    AdminTaskResponse = "answer" { json: String = TextContent }
}

elements! { ADMIN;
    /// A request that the account handles as its own.
    OnBehalfRequest = "on-behalf" { xml: String = TextContent }
}

elements! { TRANSFER;
    /// The progress of an entity's import. With `is_plain`, it has accepted the batch without any remark.
    ImportBatchResponse = "progress" { is_plain: bool = FlagAttribute("plain", "1"), progress: Option<ImportProgress> = SortedJsonContent }
}

elements! { WEBHOOKS;
    /// From an account to a room: asks for the messages that a lost client with this nickname had not acknowledged.
    /// They follow the message `id`, or begin with it.
    MissedMessagesRequest = "missed" { nick: String, id: String, is_inclusive: bool = "inclusive" }
    /// From the room to that account: the messages, as XML.
    MissedMessages = "missed-messages" { all: Vec<String> = TextChildren("stanza", WEBHOOKS) }
    /// Beside a request for claims: an event names this absent member for the message `id` if the scripts agree.
    PendingAbsence = "absent" { id: LogId, by: BareJid }
    /// From any entity to a webhook's queue.
    WebhookEventEnvelope = "event" { event: Option<webhooks::WebhookEvent> = SortedJsonContent }
    /// From the webhook worker or an operator to the queue.
    WebhookQueueEnvelope = "request" { request: Option<webhooks::backlog::WebhookQueueRequest> = SortedJsonContent }
}

elements! { DOMAINS;
    /// Erases an entity of a domain that is being removed. With a collection, it deletes only these records. They are a
    /// list in JSON, since their names have characters that XML cannot carry.
    EraseEntity = "erase" { collection: Option<String> = "in", records: String = TextContent }
}

one_of! {
    /// A request to which an account, a room or a node responds with a plain reply, even if it does not exist.
    pub DirectRequest: EraseEntity, ImportBatch, StanzaSubmission, CreateExternalAccount, CreateRoom, RoomDeclaration, OnBehalfRequest,
        RecordFormerUser, RemoveFormerUser
}

impl<C: LedgerContent> InternalElement for LedgerChangeRequest<C> {
    const NAMESPACE: &str = DOMAINS;
    const NAME: &str = C::ELEMENT;

    fn write(&self, element: ElementBuilder) -> ElementBuilder {
        "after".put(&self.after, element).text(&self.text)
    }

    fn read(element: ElementRef<'_>) -> Option<Self> {
        Some(Self::new(FieldCodec::get("after", element)?, element.text()))
    }
}

/// The prefix of the ids of operators' requests.
pub const OPERATOR_ID_PREFIX: &str = "operator-";

impl Hosts {
    /// True for a request that an operator or a backend has sent in the name of an account. No client has a bare address.
    pub fn is_operator_request(&self, request: &Stanza) -> bool {
        request.from().is_some_and(|from| from.is_bare() && self.get(from.domain()).is_some())
            && request.id().is_some_and(|id| id.starts_with(OPERATOR_ID_PREFIX))
    }
}

/// True for the response to a request that an operator has sent in the name of an account or a host.
pub(crate) fn is_for_operator(stanza: &Stanza) -> bool {
    stanza.kind() == StanzaKind::Iq
        && matches!(stanza.iq_type(), IqType::Result | IqType::Error)
        && stanza.id().is_some_and(|id| id.starts_with(OPERATOR_ID_PREFIX))
}
