// Converse knows nothing of the account page, on which a user manages the devices and the data of the account.
import { extendElement, html } from "../shared/converse.js";
import { hasAccountPage, words } from "../shared/settings.js";

export default function linkToAccountPage({ api }) {
  if (!hasAccountPage) return;
  extendElement(api, "converse-user-profile", (Profile) => class extends Profile {
    render() {
      return html`${super.render()}<a class="account-link" href="../account/" target="_blank">${words["home-account"]}</a>`;
    }
  });
}
