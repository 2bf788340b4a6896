// Suggests public rooms of this server (XEP-0433). Converse itself asks a public directory, by an older protocol.
import { sizzle, stx, u } from "../shared/converse.js";

const CHANNEL_SEARCH = "urn:xmpp:channel-search:0:search";

export default function searchOwnRooms({ api }) {
  async function search(words) {
    const service = await u.muc.getDefaultMUCService();
    if (!service) return [];
    const answer = await api.sendIQ(stx`
      <iq type="get" to="${service}" xmlns="jabber:client">
        <search xmlns="${CHANNEL_SEARCH}">
          <x xmlns="jabber:x:data" type="submit">
            <field var="FORM_TYPE" type="hidden"><value>${CHANNEL_SEARCH}-params</value></field>
            <field var="q"><value>${words}</value></field>
          </x>
        </search>
      </iq>`).catch(() => null);
    return (answer ? sizzle("result item", answer) : []).map((item) => {
      const address = item.getAttribute("address"), name = item.querySelector("name")?.textContent;
      return { label: name ? `${name} (${address})` : address, value: address };
    });
  }
  api.elements.define("converse-add-muc-modal", class extends api.elements.registry["converse-add-muc-modal"] {
    updated(changes) {
      super.updated(changes);
      const input = this.querySelector("converse-autocomplete");
      if (input) input.getAutoCompleteList = search;
    }
  });
}
