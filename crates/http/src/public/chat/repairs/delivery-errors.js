// Converse hides the error of a room that no longer has the user as an occupant, and joins again. The refused message then looks sent.
// It also looks for the message of an error before it has loaded the chat's messages.
export default function showDeliveryErrors({ exports }) {
  for (const { prototype } of [exports.ChatBox, exports.MUC]) {
    const { handleErrorMessageStanza } = prototype;
    prototype.handleErrorMessageStanza = async function (stanza) {
      await this.messages.fetched;
      return handleErrorMessageStanza.call(this, stanza);
    };
  }

  const { prototype } = exports.MUC;
  const { shouldShowErrorMessage } = prototype;
  prototype.shouldShowErrorMessage = async function (error) {
    const isShown = shouldShowErrorMessage.call(this, error);
    const isRefusal = error.error_condition === "not-acceptable" && this.getMessageReferencedByError(error) !== undefined;
    return isRefusal || isShown;
  };
}
