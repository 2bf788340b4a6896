// Converse reports a wrong password if the server refuses a stored login, although nothing was typed. That happens to a device that was
// removed, and after a new password. If the page was in use, Converse also does not rejoin its rooms after the next login.
import { Strophe } from "../shared/converse.js";
import { words } from "../shared/settings.js";
import { forgetLogin } from "../shared/storage.js";
import { onConnection } from "../shared/stream.js";

const { AUTHFAIL, CONNECTING, REDIRECT } = Strophe.Status;

export default function explainEndedLogin({ api, state }) {
  let wasConnected = false;
  api.listen.on("connected", () => { wasConnected = true; });

  onConnection(api, (connection) => {
    const { onConnectStatusChanged, finishDisconnection, setConnectionStatus } = connection;
    const notice = words["chat-logged-out"];
    connection.onConnectStatusChanged = function (status, reason) {
      const hasEnded = status === AUTHFAIL && typeof this.pass !== "string";
      if (hasEnded && !wasConnected) forgetLogin(state);
      return onConnectStatusChanged.call(this, status, hasEnded ? reason ?? notice : reason);
    };
    // The form shows the text of this status as information, not as an error.
    connection.setConnectionStatus = function (status, text) {
      if (text !== notice) return setConnectionStatus.call(this, status, text);
      // A page that is about to be replaced shows no form, since what is typed there would be lost.
      return wasConnected ? setConnectionStatus.call(this, CONNECTING) : setConnectionStatus.call(this, REDIRECT, text);
    };
    // The new page tries the login once more, and shows the refusal.
    connection.finishDisconnection = async function () {
      await finishDisconnection.call(this);
      if (wasConnected && this.disconnection_cause === AUTHFAIL) location.reload();
    };
  });
}
