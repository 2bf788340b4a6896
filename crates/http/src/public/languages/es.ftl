### The pages for users in Spanish. Model-translated from en.ftl, and not checked by a native speaker.

terms = Condiciones de uso
or = o
chat = Entrar al chat en este navegador
apps = Chatear con una aplicación
address = Tu dirección
password = Contraseña
password-again = Repite la contraseña
new-password = Contraseña nueva
new-password-again = Repite la contraseña nueva
length = Al menos { $length } caracteres.
change-password = Cambiar la contraseña
change-password-hint = Tus contactos y mensajes se conservan. Se cierra la sesión en todos tus dispositivos.
password-changed = Tu contraseña ha cambiado

incomplete = El formulario estaba incompleto o era demasiado largo. Rellénalo de nuevo.
passwords-differ = Las dos contraseñas no coinciden. Escríbelas de nuevo.
foreign = Otro sitio ha enviado este formulario. Abre tu enlace y usa el formulario que hay allí.
expired = El enlace ya se usó o ha caducado. Pide uno nuevo.
busy = Ha habido demasiados intentos. Vuelve a intentarlo en un minuto.
fault = El servidor tiene un problema. Vuelve a intentarlo más tarde.
silent = El servidor no ha respondido. Vuelve a intentarlo.
refused-short = Demasiado corta: la contraseña necesita al menos { $length } caracteres.
refused-password = La contraseña es demasiado larga o tiene un carácter no permitido.
refused-empty = Hacen falta un nombre de usuario y una contraseña.
refused-name = El nombre de usuario es demasiado largo o tiene un carácter no permitido, como un espacio o @.
refused-taken = Este nombre de usuario ya existe o se parece demasiado a otro. Elige uno distinto.
refused-other = Esta invitación es para otro nombre de usuario.
refused-closed = Este servidor no crea cuentas por ahora.

home-title = Chat de { $domain }
home-apps = Entra con tu dirección, como { $address }. Sirve cualquier aplicación de XMPP, por ejemplo:
home-account = Gestionar tu cuenta
home-new = ¿Aún no tienes cuenta?
home-ask = Pide una invitación a quienes gestionan este servidor.

invite-by = { $person } te invita a chatear
invite-to = Tienes una invitación al chat de { $domain }
invite-form = Crea tu cuenta
invite-username = Nombre de usuario
invite-fixed = Tu dirección será { $address }.
invite-free = Una palabra. Tu dirección será esa palabra seguida de { $ending }.
invite-terms = Al crear una cuenta, aceptas las { $terms }.
invite-create = Crear la cuenta
invite-app = O continúa en una aplicación
invite-install = Instala una:
invite-then = Después abre la invitación en la aplicación. Allí eliges una contraseña o usas una cuenta que ya tengas. Si la aplicación no puede abrirla, crea tu cuenta arriba y entra con ella.
invite-open = Abrir la invitación
invite-scan = Para continuar en otro dispositivo, escanea este código con él:
invite-ready = Tu cuenta está lista
invite-address = Tu dirección es { $address }. Entra con esta dirección y tu contraseña.
invite-nothing = No se ha creado ninguna cuenta
invite-invalid = Esta invitación ya no es válida
invite-later = Esta invitación no se puede usar ahora

reset-title = Elige una contraseña nueva
reset-done = Entra como { $address } con la contraseña nueva. Cada uno de tus dispositivos te la pedirá.
reset-nothing = La contraseña no ha cambiado
reset-invalid = Este enlace ya no es válido
reset-later = Este enlace no se puede usar ahora
