// After a reload, Converse trusts its stored state of a room in which it still is. It then does not read the room's archive, although the
// reload may have interrupted that.
import { converse } from "../shared/converse.js";

export default function rejoinAfterReload({ exports }) {
  exports.MUC.prototype.restoreFromCache = async function () {
    this.session.save("connection_status", converse.ROOMSTATUS.DISCONNECTED);
    this.clearOccupantsCache();
    return false;
  };
}
