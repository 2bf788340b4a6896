### The pages for users in Arabic. Model-translated from en.ftl, and not checked by a native speaker.

terms = شروط الاستخدام
or = أو
chat = ادخل إلى الدردشة في هذا المتصفح
apps = دردش عبر تطبيق
address = عنوانك
password = كلمة المرور
password-again = أعد كتابة كلمة المرور
new-password = كلمة المرور الجديدة
new-password-again = أعد كتابة كلمة المرور الجديدة
length = أقل عدد للأحرف: { $length }.
change-password = غيّر كلمة المرور
change-password-hint = تبقى جهات اتصالك ورسائلك. سيُسجَّل خروج كل أجهزتك.
password-changed = تم تغيير كلمة مرورك

incomplete = النموذج ناقص أو طويل جدًا. املأه من جديد.
passwords-differ = كلمتا المرور مختلفتان. اكتبهما من جديد.
foreign = أرسل موقع آخر هذا النموذج. افتح رابطك واستخدم النموذج الموجود فيه.
expired = استُخدم الرابط أو انتهت صلاحيته. اطلب رابطًا جديدًا.
busy = المحاولات كثيرة جدًا. حاول مجددًا بعد دقيقة.
fault = في الخادم مشكلة. حاول لاحقًا.
silent = لم يستجب الخادم. حاول مجددًا.
refused-short = كلمة المرور قصيرة جدًا. أقل عدد للأحرف: { $length }.
refused-password = كلمة المرور طويلة جدًا أو فيها حرف غير مسموح به.
refused-empty = يلزم اسم مستخدم وكلمة مرور.
refused-name = اسم المستخدم طويل جدًا أو فيه حرف غير مسموح به، مثل المسافة أو @.
refused-taken = اسم المستخدم هذا محجوز أو يشبه اسمًا آخر كثيرًا. اختر اسمًا غيره.
refused-other = هذه الدعوة لاسم مستخدم آخر.
refused-closed = لا ينشئ هذا الخادم حسابات حاليًا.

home-title = الدردشة على { $domain }
home-apps = ادخل بعنوانك، مثل { $address }. يصلح أي تطبيق XMPP، مثل:
home-account = إدارة حسابك
home-new = ليس لديك حساب بعد؟
home-ask = اطلب دعوة من القائمين على هذا الخادم.

invite-by = لديك دعوة إلى الدردشة من { $person }
invite-to = لديك دعوة إلى الدردشة على { $domain }
invite-form = أنشئ حسابك
invite-username = اسم المستخدم
invite-fixed = سيكون عنوانك { $address }.
invite-free = كلمة واحدة. سيكون عنوانك هذه الكلمة يليها { $ending }.
invite-terms = بإنشاء حساب فإنك توافق على { $terms }.
invite-create = أنشئ الحساب
invite-app = أو تابع في تطبيق
invite-install = ثبّت أحد هذه التطبيقات:
invite-then = ثم افتح الدعوة في التطبيق. هناك تختار كلمة مرور أو تستخدم حسابًا لديك. إن لم يستطع التطبيق فتحها، فأنشئ حسابك أعلاه وادخل به.
invite-open = افتح الدعوة
invite-scan = للمتابعة على جهاز آخر، امسح به هذا الرمز:
invite-ready = حسابك جاهز
invite-address = عنوانك هو { $address }. ادخل بهذا العنوان وكلمة مرورك.
invite-nothing = لم يُنشأ أي حساب
invite-invalid = لم تعد هذه الدعوة صالحة
invite-later = لا يمكن استخدام هذه الدعوة الآن

reset-title = اختر كلمة مرور جديدة
reset-done = ادخل باسم { $address } بكلمة المرور الجديدة. سيطلبها كل جهاز من أجهزتك.
reset-nothing = لم تتغير كلمة المرور
reset-invalid = لم يعد هذا الرابط صالحًا
reset-later = لا يمكن استخدام هذا الرابط الآن
