// Converse resumes a stream only once. At the next drop, `onWillReconnect` discards the stream's state with the stanzas that were not
// acknowledged, and binds anew. That guards against an endless loop of resumptions and stream errors, so it stays for that case.
import { onBadStanza } from "../shared/stream.js";

export default function resumeAgain({ api, state }) {
  api.listen.on("afterResourceBinding", () => state.session.save({ smacks_resumed: false }));
  onBadStanza(api, () => state.session.save({ smacks_resumed: true }));
}
