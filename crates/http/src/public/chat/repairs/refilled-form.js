// Converse keeps the password as a setting, and fills the login form with it whenever it shows that again.
import { onConnection } from "../shared/stream.js";

export default function forgetPassword({ api }) {
  onConnection(api, (connection) => {
    const { connect } = connection;
    connection.connect = function (...login) {
      api.settings.set("password", undefined);
      return connect.apply(this, login);
    };
  });
}
