// Converse loads its library for encryption and its list of emoji only when it first needs them, and only once. If the network fails at
// that moment, it cannot decrypt any message until a reload, or never sends one.
import "../libomemo.esm.min.js";

const LATE_FILES = ["curve25519_compiled.wasm", "emoji.json"];
const TIMEOUT_MS = 30_000;
const RETRY_MS = 1000;

export default function retryLateFiles() {
  const { fetch } = window;

  async function fetchUntilComplete(resource, options) {
    for (;;) {
      try {
        const response = await fetch(resource, { ...options, signal: AbortSignal.timeout(TIMEOUT_MS) });
        // A proxy responds with a status of 500 or more while the server is down.
        if (response.status < 500) return new Response(await response.blob(), response);
      } catch (error) {
        console.warn(`Could not load ${resource}: ${error}`);
      }
      await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
    }
  }

  window.fetch = (resource, options) => {
    const isLateFile = LATE_FILES.some((name) => String(resource).endsWith(`/${name}`));
    return isLateFile ? fetchUntilComplete(resource, options) : fetch(resource, options);
  };
}
