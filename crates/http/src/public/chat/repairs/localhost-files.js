// On a page at `localhost`, Converse fetches an encrypted file of that host by `http://`. The server speaks only HTTPS there.
import { url } from "../shared/settings.js";

export default function fetchFilesByHttps() {
  const plain = `${url.replace("https://", "http://")}/`;
  const { fetch } = window;
  window.fetch = (resource, options) => {
    const isOwnFile = typeof resource === "string" && resource.startsWith(plain);
    return fetch(isOwnFile ? resource.replace("http://", "https://") : resource, options);
  };
}
