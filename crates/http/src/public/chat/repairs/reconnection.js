// Converse logs out if the connection breaks during a login, and waits for ever if it stalls then. If the page's first login needs a
// second attempt, Converse takes that for a reconnection, and never loads bookmarks and names. After a ping's timeout, it keeps the old
// connection's handlers beside the new ones. And each press of Enter postpones the next attempt.
import { Strophe } from "../shared/converse.js";
import { isOnline, onConnection } from "../shared/stream.js";

// Twice the time that a login provider has for its response.
const LOGIN_TIMEOUT_MS = 20_000;
const RETRY_MS = 3000;
const FINAL_CAUSES = ["logout", Strophe.Status.AUTHFAIL];

export default function keepReconnecting({ api, state }) {
  let wasConnected = false;
  api.listen.on("connected", () => { wasConnected = true; });

  const { reconnect } = api.connection;
  api.connection.reconnect = () => {
    const connection = api.connection.get();
    if (connection.authenticated) connection._doDisconnect();
    else if (!connection._proto.socket) reconnect();
  };

  onConnection(api, (connection) => {
    const { connect, onConnected, onDisconnected } = connection;
    let timeout, retry;
    connection.debouncedReconnect = () => {
      retry ??= setTimeout(() => {
        retry = undefined;
        connection.reconnect();
      }, RETRY_MS);
    };
    connection.connect = function (...login) {
      clearTimeout(retry);
      retry = undefined;
      clearTimeout(timeout);
      timeout = setTimeout(() => isOnline({ api, state }) || this._doDisconnect(), LOGIN_TIMEOUT_MS);
      return connect.apply(this, login);
    };
    connection.onConnected = function () {
      return onConnected.call(this, wasConnected);
    };
    connection.onDisconnected = function () {
      clearTimeout(timeout);
      return FINAL_CAUSES.includes(this.disconnection_cause) ? onDisconnected.call(this) : api.connection.reconnect();
    };
  });
}
