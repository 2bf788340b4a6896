### The pages for users in English. The other languages have the same messages. No message has markup.

## All pages

terms = Terms of use
or = or
chat = Log in to the chat in this browser
apps = Chat with an app
address = Your address
password = Password
password-again = Repeat the password
new-password = New password
new-password-again = Repeat the new password
length = At least { $length } characters.
change-password = Change the password
change-password-hint = Your contacts and messages stay. All your devices are logged out, and your open invitations stop working.
password-changed = Your password is changed
form-continue = Continue
form-done-title = This is already done
form-done = You sent this form before, and it worked. Nothing was done a second time.
form-unfinished-title = This form was already sent
form-unfinished = The server is still working on it, or was interrupted. Check the result before you fill it in again.
form-later-title = This form cannot be sent now

## Problems.

incomplete = The form was incomplete or too long. Fill it in again.
passwords-differ = The two passwords differ. Type them again.
foreign = Another site sent this form. Open your link, and use the form there.
expired = It was already used, or it has expired. Ask for a new one.
busy = There were too many attempts. Try again in a minute.
fault = The server has a problem. Try again later.
silent = The server did not respond. Try again.
refused-short = Too short: the password needs at least { $length } characters.
refused-password = The password is too long, or contains a character that is not allowed. Choose a different one.
refused-empty = A username and a password are needed.
refused-name = The username is too long, or contains a character that is not allowed, such as a space or @. Choose a different one.
refused-unreachable = Other servers cannot reach this username. Please choose { $name } instead.
refused-taken = This username is taken, or looks too much like another. Choose a different one.
refused-other = This invitation is for another username.
refused-closed = This server creates no accounts at present.

## The first page

home-title = Chat at { $domain }
home-apps = Log in with your address, such as { $address }. Any XMPP app works, for example:
home-account = Manage your account
home-new = No account yet?
home-ask = Ask the people who run this server for an invitation.

## The web chat

chat-name = Web chat
chat-waiting = Not sent yet. Waiting for the connection…
chat-not-sent = It was not sent. Send it again.
chat-account-disabled = This account is disabled or deleted. Ask your administrator.
chat-logged-out = You were logged out on this device. Log in again.
chat-upload-failed = This file was not sent:
chat-upload-interrupted = The upload was interrupted. Send the file again.

## An invitation

invite-by = { $person } invites you to chat
invite-to = You are invited to chat at { $domain }
invite-form = Create your account
invite-username = Username
invite-fixed = Your address will be { $address }.
invite-free = One word. Your address will be that word followed by { $ending }.
invite-terms = By creating an account, you accept these: { $terms }.
invite-create = Create the account
invite-app = Or continue in an app
invite-install = Install one:
invite-then = Then open the invitation in the app. There you choose a password, or use an account that you already have. If the app cannot open it, create your account above, and log in with that.
invite-open = Open the invitation
invite-scan = To continue on another device, scan this code with it:
invite-ready = Your account is ready
invite-address = Your address is { $address }. Log in with this address and your password.
invite-nothing = No account was created
invite-invalid = This invitation is not valid any more
invite-later = This invitation cannot be used now

## A link to reset a password

reset-title = Choose a new password
reset-done = Log in as { $address } with the new password. Each of your devices will ask for it.
reset-nothing = The password was not changed
reset-invalid = This link is not valid any more
reset-later = This link cannot be used now

## The page of an account

account-title = Your account
account-log-in = Log in
account-log-out = Log out
account-wrong = The address or the password is wrong.
account-disabled = This account is disabled. Ask your administrator.
account-is-deleted = This account is deleted. An administrator can restore it until { $date }.
account-expired = Your login has ended, so nothing was changed. Log in, and try again.
account-wrong-password = The current password is wrong.
account-refused = That did not work. Nothing was changed.
account-saved = The change is saved
account-profile = Name and picture
account-name = The name that your contacts see
account-own-name = The name in your profile
account-muted = You are muted until { $time }. Until then you cannot change your name or picture.
account-assigned-name = Contact lists on this server show the name that an administrator gave you: { $name }
account-own-name-saved = Your profile is saved. Only an administrator can change your name in contact lists
account-name-conflict = Your name was changed elsewhere after you opened this page. Nothing was saved. Check the name below, and save again.
account-picture = Picture
account-no-picture = Remove the picture
account-bad-picture = This file is not a picture. Choose another file.
account-save = Save
account-current = Current password
account-devices = Devices
account-no-devices = No device has logged in yet.
account-unknown-app = Unknown app
account-seen = Last login: { $date }
account-revoke = Log this device out
account-lost = If you have lost a device, also change your password.
account-invitations = Invitations
account-open = Open invitations: { $count }
account-invite = Invite somebody
account-withdraw = Withdraw all
account-link = Send this link. It works once, and is shown only now.
account-invitations-ended = Your password is changed. Your open invitations no longer work, so invite those people again
account-data = Your data
account-data-hint = One ZIP file has your profile, contacts, groups, rooms, messages and uploaded files.
account-export = Download your data
account-delete = Delete the account
account-delete-hint = This deletes your contacts, messages and files. It cannot be undone.
account-delete-later-hint = You can no longer log in. An administrator can restore the account until { $date }. After that, your contacts, messages and files are erased.
account-delete-forbidden = Only an administrator can delete this account.
account-delete-role = This account has an administrative role. Have the role removed first.
account-deleted = Your account is deleted
