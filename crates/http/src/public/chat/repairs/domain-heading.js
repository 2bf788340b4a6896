// The login page shows the domain. Converse's own footer would load logos from its web site.
import { domain } from "../shared/settings.js";

export default function showDomain({ api }) {
  const replace = (name, content) => api.elements.define(name, class extends HTMLElement {
    connectedCallback() {
      this.replaceChildren(...content());
    }
  });
  replace("converse-brand-logo", () => [Object.assign(document.createElement("h1"), { textContent: domain })]);
  replace("converse-controlbox-navbar", () => []);
  replace("converse-footer", () => []);
}
