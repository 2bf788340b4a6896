//! A host records which of its removed accounts were also erased everywhere.

use crate::user::{AccountListener, AccountView, HandlerResponse, HandlerResult, IqRequest, IqTarget};
use stentor_entity_core::account_model::NOT_ERASED;
use stentor_entity_core::protocol::accounts::RecordErasure;

/// Handles [`RecordErasure`].
#[derive(Default)]
pub(crate) struct ErasedNames;

impl AccountListener for ErasedNames {
    fn handle_iq(
        host: &mut AccountView<'_, Self>,
        iq_target: IqTarget,
        request: &IqRequest<'_>,
    ) -> Option<HandlerResult> {
        if iq_target != IqTarget::Operator {
            return None;
        }
        let RecordErasure { name } = request.decode().ok()?;
        host.out.delete(NOT_ERASED, name);
        Some(Ok(HandlerResponse::Empty))
    }
}
