// Converse's logout ends only its own tab's stream, and leaves the page with the session's state, or blank if the device is not trusted.
// Here it removes the device from the account, which also ends the other tabs, and starts a new page.
import { stx } from "../shared/converse.js";
import { forgetLogin, savedLogin } from "../shared/storage.js";

// A logout must also work without a network.
const STEP_TIMEOUT_MS = 3000;

const attempt = (step) => Promise.race([Promise.allSettled([step]), new Promise((resolve) => setTimeout(resolve, STEP_TIMEOUT_MS))]);

export default function logOutForGood({ api, state }) {
  const removeDevice = ({ id }) => api.sendIQ(stx`
    <iq type="set" to="${state.session.get("domain")}" xmlns="jabber:client">
      <command xmlns="http://jabber.org/protocol/commands" node="urn:stentor:devices#remove">
        <x xmlns="jabber:x:data" type="submit"><field var="device"><value>${id}</value></field></x>
      </command>
    </iq>`);

  const { logout } = api.user;
  api.user.logout = async () => {
    const login = savedLogin(state);
    forgetLogin(state);
    // Otherwise Converse reconnects when the server ends the stream.
    api.connection.get()?.setDisconnectionCause("logout", undefined, true);
    if (login) await attempt(removeDevice(login));
    await attempt(logout());
    addEventListener("pagehide", () => sessionStorage.clear());
    location.reload();
  };
}
