// Converse keeps showing the progress of an upload that has failed, and then removes it. It drops the reason why the server refuses a
// slot, hides an upload that a reload has interrupted, and discards a finished one while it reconnects to the room.
import { chatPrototypes } from "../shared/converse.js";
import { words } from "../shared/settings.js";

// Turns an upload into a note that stays.
function fail(upload, reason) {
  const message = `${words["chat-upload-failed"]} ${upload.get("file_name") ?? ""}`;
  upload.save({ type: "error", file: false, is_ephemeral: false, message, reason });
}

export default function explainFailedUploads({ __, api, exports }) {
  // Converse's text quotes the server's response, if there was one.
  function httpReason(upload) {
    const hasResponse = upload.get("message") !== __("Sorry, could not successfully upload your file.");
    return hasResponse ? upload.get("message") : words["chat-upload-interrupted"];
  }

  for (const { prototype } of [exports.Message, exports.MUCMessage]) {
    const { sendSlotRequestStanza } = prototype;
    prototype.sendSlotRequestStanza = function () {
      this.save({ file_name: this.file.name });
      let refusal;
      this.once("change:type", () => fail(this, refusal ?? httpReason(this)));
      return sendSlotRequestStanza.call(this).catch((response) => {
        const error = response?.querySelector?.("error");
        refusal = error?.querySelector("text")?.textContent ?? error?.firstElementChild?.nodeName ?? words.silent;
        throw response;
      });
    };
  }

  for (const prototype of chatPrototypes(exports)) {
    const { onMessageUploadChanged } = prototype;
    prototype.onMessageUploadChanged = async function (upload) {
      while (this.session && !this.isEntered()) await new Promise((resolve) => this.session.once("change:connection_status", resolve));
      return onMessageUploadChanged.call(this, upload);
    };
  }

  api.listen.on("afterMessagesFetched", ({ messages }) => {
    for (const upload of messages.filter((message) => message.get("file") && !message.file)) {
      const isSent = upload.get("body") && messages.some((other) => !other.get("file") && other.get("body") === upload.get("body"));
      if (isSent) upload.destroy();
      else fail(upload, words["chat-upload-interrupted"]);
    }
  });
}
