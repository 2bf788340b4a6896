### The pages for users in German. Model-translated from en.ftl, and not checked by a native speaker.

terms = Nutzungsbedingungen
or = oder
chat = In diesem Browser im Chat anmelden
apps = Mit einer App chatten
address = Ihre Adresse
password = Passwort
password-again = Passwort wiederholen
new-password = Neues Passwort
new-password-again = Neues Passwort wiederholen
length = Mindestens { $length } Zeichen.
change-password = Passwort ändern
change-password-hint = Ihre Kontakte und Nachrichten bleiben. Alle Ihre Geräte werden abgemeldet.
password-changed = Ihr Passwort ist geändert

incomplete = Das Formular war unvollständig oder zu lang. Füllen Sie es noch einmal aus.
passwords-differ = Die beiden Passwörter sind verschieden. Geben Sie sie noch einmal ein.
foreign = Eine andere Website hat dieses Formular gesendet. Öffnen Sie Ihren Link und nutzen Sie das Formular dort.
expired = Der Link wurde benutzt oder ist abgelaufen. Bitten Sie um einen neuen.
busy = Es gab zu viele Versuche. Versuchen Sie es in einer Minute wieder.
fault = Der Server hat ein Problem. Versuchen Sie es später wieder.
silent = Der Server hat nicht geantwortet. Versuchen Sie es noch einmal.
refused-short = Zu kurz: Das Passwort braucht mindestens { $length } Zeichen.
refused-password = Das Passwort ist zu lang oder enthält ein unzulässiges Zeichen.
refused-empty = Benutzername und Passwort sind nötig.
refused-name = Der Benutzername ist zu lang oder enthält ein unzulässiges Zeichen, etwa ein Leerzeichen oder @.
refused-taken = Dieser Benutzername ist vergeben oder einem anderen zu ähnlich. Wählen Sie einen anderen.
refused-other = Diese Einladung gilt für einen anderen Benutzernamen.
refused-closed = Dieser Server legt zurzeit keine Konten an.

home-title = Chat bei { $domain }
home-apps = Melden Sie sich mit Ihrer Adresse an, etwa { $address }. Jede App für XMPP eignet sich, zum Beispiel:
home-account = Konto verwalten
home-new = Noch kein Konto?
home-ask = Bitten Sie die Betreiber dieses Servers um eine Einladung.

invite-by = { $person } lädt Sie zum Chat ein
invite-to = Sie sind zum Chat bei { $domain } eingeladen
invite-form = Legen Sie Ihr Konto an
invite-username = Benutzername
invite-fixed = Ihre Adresse wird { $address } sein.
invite-free = Ein Wort. Ihre Adresse besteht aus diesem Wort und { $ending }.
invite-terms = Mit dem Anlegen eines Kontos akzeptieren Sie die { $terms }.
invite-create = Konto anlegen
invite-app = Oder weiter in einer App
invite-install = Installieren Sie eine:
invite-then = Öffnen Sie dann die Einladung in der App. Dort wählen Sie ein Passwort oder nutzen ein Konto, das Sie schon haben. Kann die App sie nicht öffnen, legen Sie Ihr Konto oben an und melden sich damit an.
invite-open = Einladung öffnen
invite-scan = Um auf einem anderen Gerät weiterzumachen, scannen Sie damit diesen Code:
invite-ready = Ihr Konto ist bereit
invite-address = Ihre Adresse ist { $address }. Melden Sie sich mit ihr und Ihrem Passwort an.
invite-nothing = Es wurde kein Konto angelegt
invite-invalid = Diese Einladung gilt nicht mehr
invite-later = Diese Einladung kann gerade nicht genutzt werden

reset-title = Wählen Sie ein neues Passwort
reset-done = Melden Sie sich als { $address } mit dem neuen Passwort an. Jedes Ihrer Geräte wird danach fragen.
reset-nothing = Das Passwort wurde nicht geändert
reset-invalid = Dieser Link gilt nicht mehr
reset-later = Dieser Link kann gerade nicht genutzt werden
