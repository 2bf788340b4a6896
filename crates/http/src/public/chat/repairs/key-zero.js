// Converse numbers its one-time keys from 0, and a sender picks one at random. Converse itself cannot decrypt a message for the
// number 0. Gajim refuses that number, and then does not encrypt for the device.
import { Stanza, Strophe, stx } from "../shared/converse.js";

const KEY_ZERO = /<(preKeyPublic preKeyId|pk id)="0">[^<]*<\/\w+>/;

export default function omitKeyZero({ api }) {
  const { publish } = api.pubsub;
  api.pubsub.publish = (jid, node, item, ...more) => {
    const isBundle = node.startsWith(Strophe.NS.OMEMO_BUNDLES) || node === Strophe.NS.OMEMO2_BUNDLES;
    if (!isBundle) return publish(jid, node, item, ...more);
    const xml = item.toString().replace(KEY_ZERO, "");
    return publish(jid, node, stx`${Stanza.unsafeXML(xml)}`, ...more);
  };
}
