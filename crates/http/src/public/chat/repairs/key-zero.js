// Converse numbers its one-time keys from 0. Gajim picks one at random, refuses the number 0, and then does not encrypt for the device.
import { Stanza, Strophe, stx } from "../shared/converse.js";

export default function omitKeyZero({ api }) {
  const { publish } = api.pubsub;
  api.pubsub.publish = (jid, node, item, ...more) => {
    if (!node.startsWith(Strophe.NS.OMEMO_BUNDLES)) return publish(jid, node, item, ...more);
    const xml = item.toString().replace(/<preKeyPublic preKeyId="0">[^<]*<\/preKeyPublic>/, "");
    return publish(jid, node, stx`${Stanza.unsafeXML(xml)}`, ...more);
  };
}
