// Converse takes each refused login for a wrong password. The server sends `account-disabled` only after the right one.
// A deleted account that can still be restored gets the same condition.
import { Strophe } from "../shared/converse.js";
import { words } from "../shared/settings.js";

export default function explainDisabledAccount() {
  const { prototype } = Strophe.Connection;
  const { _changeConnectStatus: changeStatus } = prototype;
  prototype._changeConnectStatus = function (status, condition, element) {
    const isDisabled = status === Strophe.Status.AUTHFAIL && element?.getElementsByTagName("account-disabled").length > 0;
    return changeStatus.call(this, status, isDisabled ? words["chat-account-disabled"] : condition, element);
  };
}
