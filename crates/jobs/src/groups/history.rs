//! Hides the earlier messages in a group's room from the people to whom the group is passed on.

use stentor_engine::{EntityKey, QueryResult, StoreQuery};
use stentor_entity_core::groups::GroupRecord;
use stentor_entity_core::room_model::RoomConfig;
use stentor_entity_core::room_model::collection::ROOM;
use stentor_entity_core::state::stored;
use stentor_entity_core::xep_0004_forms::{self as forms, FormField};
use stentor_xml::ElementBuilder;
use stentor_xmpp::{BareJid, IqType, ns};

use crate::{ControlResult, JobContext};

impl JobContext {
    /// Turns on `hidehistory` in the room of the group with this record, if it has one. The present members read as much as
    /// before, so it has to precede the change of members. It stays on, because those who join later are newcomers too.
    pub async fn hide_room_history(&self, group: &BareJid, head: &GroupRecord) -> ControlResult<()> {
        if !head.has_room {
            return Ok(());
        }
        let Some(room) = self.room_of_group(group) else { return Ok(()) };
        let room = EntityKey::Room(room);
        let query = StoreQuery::Record { collection: ROOM, key: "config".into() };
        let Some(QueryResult::Record(Some(record))) = self.read(room.clone(), vec![query]).await?.pop()
        else {
            return Ok(());
        };
        if stored::decode::<RoomConfig>(&record.value).is_some_and(|config| config.hides_history) {
            return Ok(());
        }
        let name = "{urn:stentor:room-config:0}hidehistory";
        let field = FormField { name, values: vec!["1"], ..FormField::default() };
        let form = forms::write("submit", ns::MUC_ROOMCONFIG, vec![field]);
        let request = ElementBuilder::new("query", ns::MUC_OWNER).child(form.root()).build();
        self.send_iq(room, IqType::Set, &request).await.map(drop)
    }
}
