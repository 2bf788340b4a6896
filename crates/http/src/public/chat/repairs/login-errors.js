// If the server ends the stream during a login, as after ten wrong passwords, Converse drops the reason and tries again behind a spinner.
// It does the same if the server cannot be reached.
import { Strophe } from "../shared/converse.js";
import { words } from "../shared/settings.js";
import { onConnection, onStreamError } from "../shared/stream.js";

const { AUTHFAIL } = Strophe.Status;

const isTyped = (connection) => typeof connection.pass === "string";

export default function explainFailedLogin({ api }) {
  onStreamError(({ condition, text }) => {
    const connection = api.connection.get();
    // A stored login is tried again after a fault of the server.
    const isRefusal = !connection.authenticated && (isTyped(connection) || condition === "policy-violation");
    if (isRefusal) connection.setDisconnectionCause(AUTHFAIL, text ?? words.fault, true);
  });

  onConnection(api, (connection) => {
    const { onDisconnected } = connection;
    connection.onDisconnected = function () {
      const isExplained = ["logout", AUTHFAIL].includes(this.disconnection_cause);
      if (isTyped(this) && !isExplained) this.setDisconnectionCause(AUTHFAIL, words.silent, true);
      return onDisconnected.call(this);
    };
  });
}
