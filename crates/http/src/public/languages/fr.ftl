### The pages for users in French. Model-translated from en.ftl, and not checked by a native speaker.

terms = Conditions d’utilisation
or = ou
chat = Se connecter au chat dans ce navigateur
apps = Discuter avec une application
address = Votre adresse
password = Mot de passe
password-again = Répétez le mot de passe
new-password = Nouveau mot de passe
new-password-again = Répétez le nouveau mot de passe
length = Au moins { $length } caractères.
change-password = Changer le mot de passe
change-password-hint = Vos contacts et vos messages sont conservés. Tous vos appareils sont déconnectés.
password-changed = Votre mot de passe est changé

incomplete = Le formulaire était incomplet ou trop long. Remplissez-le à nouveau.
passwords-differ = Les deux mots de passe sont différents. Saisissez-les à nouveau.
foreign = Un autre site a envoyé ce formulaire. Ouvrez votre lien et utilisez le formulaire qui s’y trouve.
expired = Le lien a été utilisé ou a expiré. Demandez-en un nouveau.
busy = Il y a eu trop de tentatives. Réessayez dans une minute.
fault = Le serveur a un problème. Réessayez plus tard.
silent = Le serveur n’a pas répondu. Réessayez.
refused-short = Trop court : le mot de passe doit avoir au moins { $length } caractères.
refused-password = Le mot de passe est trop long ou contient un caractère interdit.
refused-empty = Un nom d’utilisateur et un mot de passe sont nécessaires.
refused-name = Le nom d’utilisateur est trop long ou contient un caractère interdit, comme une espace ou @.
refused-taken = Ce nom d’utilisateur est pris ou ressemble trop à un autre. Choisissez-en un différent.
refused-other = Cette invitation est destinée à un autre nom d’utilisateur.
refused-closed = Ce serveur ne crée pas de comptes pour le moment.

home-title = Chat de { $domain }
home-apps = Connectez-vous avec votre adresse, comme { $address }. Toute application XMPP convient, par exemple :
home-account = Gérer votre compte
home-new = Pas encore de compte ?
home-ask = Demandez une invitation aux personnes qui gèrent ce serveur.

invite-by = { $person } vous invite à discuter
invite-to = Vous avez une invitation au chat de { $domain }
invite-form = Créez votre compte
invite-username = Nom d’utilisateur
invite-fixed = Votre adresse sera { $address }.
invite-free = Un seul mot. Votre adresse sera ce mot suivi de { $ending }.
invite-terms = En créant un compte, vous acceptez les { $terms }.
invite-create = Créer le compte
invite-app = Ou continuez dans une application
invite-install = Installez-en une :
invite-then = Ouvrez ensuite l’invitation dans l’application. Vous y choisissez un mot de passe ou utilisez un compte existant. Si l’application ne peut pas l’ouvrir, créez votre compte ci-dessus et connectez-vous avec.
invite-open = Ouvrir l’invitation
invite-scan = Pour continuer sur un autre appareil, scannez ce code avec celui-ci :
invite-ready = Votre compte est prêt
invite-address = Votre adresse est { $address }. Connectez-vous avec cette adresse et votre mot de passe.
invite-nothing = Aucun compte n’a été créé
invite-invalid = Cette invitation n’est plus valable
invite-later = Cette invitation ne peut pas être utilisée pour le moment

reset-title = Choisissez un nouveau mot de passe
reset-done = Connectez-vous en tant que { $address } avec le nouveau mot de passe. Chacun de vos appareils le demandera.
reset-nothing = Le mot de passe n’a pas été changé
reset-invalid = Ce lien n’est plus valable
reset-later = Ce lien ne peut pas être utilisé pour le moment
