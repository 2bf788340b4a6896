//! The account page of a logged-in user. Each operation gets the owner's own address, whatever a form contains.

use std::net::IpAddr;

use actix_web::HttpResponse;
use actix_web::http::StatusCode;
use askama::Template;
use stentor_admin::inputs::{AccountJid, PasswordInput};
use stentor_admin::operations::people::devices::{self, DeviceEntry};
use stentor_admin::operations::people::invitations::{self, InvitationDetails};
use stentor_admin::operations::people::profiles::{self, AccountProfile};
use stentor_admin::operations::people::{invitation_list, user_trash, users};
use stentor_admin::operations::shared::mutes;
use stentor_admin::{AdminContext, Caller, Operation, OperationResult, PasswordOrigin, SelfRemovalError, qr};
use stentor_http::{PageLanguage, PageLayout};

use super::{date, page, problem, with_login};
use crate::edits::FieldEdit;
use crate::layout::{error_status, redirect};
use crate::limits::{NAME_CHARS_MAX, OWN_INVITATIONS_MAX};
use crate::login::ConsoleLogin;
use crate::request::FormValues;
use crate::{export, humanize};

/// The message ids that the page's query string can name after a change.
const FLASH_MESSAGE_IDS: [&str; 4] =
    ["account-saved", "account-own-name-saved", "password-changed", "account-invitations-ended"];

pub(super) struct AccountOwnerRequest<'a> {
    context: &'a AdminContext,
    layout: &'a PageLayout<'a>,
    peer: IpAddr,
    jid: AccountJid,
    login: ConsoleLogin,
}

#[derive(Template)]
#[template(path = "account/page.html")]
struct AccountOverview<'a> {
    words: &'a PageLanguage,
    jid: &'a str,
    csrf_token: String,
    note: AccountNotice,
    profile: AccountProfile,
    /// The name that an administrator has given the account. Contact lists on this server keep it.
    assigned_name: Option<String>,
    /// The end of the account's mute.
    muted_until: Option<String>,
    devices: Vec<DeviceEntry>,
    /// The number of open invitations. `None` if users do not invite.
    invitations: Option<usize>,
    /// The minimum length of a new password. `None` if a provider manages the passwords and the accounts.
    length_min: Option<usize>,
    /// The id of the message that says why the user may not delete the account.
    deletion_refusal: Option<&'static str>,
    /// The days for which a deletion can be undone.
    undo_delete_days: u64,
}

/// The notice at the top of the page.
enum AccountNotice {
    Nothing,
    /// The id of a message.
    Success(&'static str),
    /// The id of a message.
    Problem(&'static str),
    /// The link of a new invitation.
    Link(String),
}

impl AccountOverview<'_> {
    /// Returns a localised message, with the minimum password length filled in.
    fn text(&self, id: &str) -> String {
        self.words.format(id, &self.length_min.unwrap_or_default().to_string())
    }

    /// The text that says what a deletion does.
    fn deletion_hint(&self) -> String {
        if self.undo_delete_days == 0 {
            return self.words.text("account-delete-hint");
        }
        self.words.format(
            "account-delete-later-hint",
            &date(AdminContext::now() + self.undo_delete_days * 86_400_000),
        )
    }

    fn seen(&self, device: &DeviceEntry) -> String {
        let time = AdminContext::timestamp(
            AdminContext::now().saturating_sub(device.seen_seconds.saturating_mul(1_000)),
        );
        // The time of day tells two browsers of the same kind apart.
        let minute = time.get(..16).unwrap_or_default().replace('T', " ");
        self.words.format("account-seen", &format!("{minute} UTC"))
    }
}

impl<'a> AccountOwnerRequest<'a> {
    pub(super) fn new(
        context: &'a AdminContext,
        page_layout: &'a PageLayout<'a>,
        jid: AccountJid,
        secret: &str,
    ) -> Self {
        let caller = Caller::owner(&jid);
        Self {
            context,
            layout: page_layout,
            peer: page_layout.peer(),
            jid,
            login: ConsoleLogin { caller, secret: secret.to_owned() },
        }
    }

    /// Calls an operation with the rights of the owner. Its input must name the owner's own account.
    async fn call<O: Operation>(&self, operation: O) -> OperationResult<O::Output> {
        self.context.call(&self.login.caller, operation).await
    }

    async fn invitations(&self) -> OperationResult<Option<usize>> {
        if !self.context.can_users_invite(self.jid.domain()) || self.context.is_restricted(&self.jid).await? {
            return Ok(None);
        }
        let input = invitation_list::ListInvitations {
            host: None,
            contact: Some(self.jid.clone()),
            expired: false,
            after: None,
            limit: None,
        };
        let open = self.call(input).await?;
        Ok(Some(open.entries.len()))
    }

    async fn assigned_name(&self) -> OperationResult<Option<String>> {
        Ok(self.context.profile_summary(&self.jid).await?.and_then(|profile| profile.assigned_name))
    }

    fn length_min(&self) -> Option<usize> {
        let is_own = self.context.providers.for_domain(self.jid.domain()).is_none();
        is_own.then(|| self.context.administration.password_length_min(PasswordOrigin::Page))
    }

    /// The id of the message that says why the user may not delete the account. `None` if the user may.
    async fn deletion_refusal(&self) -> OperationResult<Option<&'static str>> {
        let refusal = self.context.self_removal_refusal(&self.jid).await?;
        Ok(refusal.map(|refusal| match refusal {
            SelfRemovalError::Forbidden => "account-delete-forbidden",
            SelfRemovalError::HasRole => "account-delete-role",
        }))
    }

    async fn page(&self, status: StatusCode, account_notice: AccountNotice) -> OperationResult<HttpResponse> {
        let overview = AccountOverview {
            words: self.layout.language,
            jid: self.jid.as_str(),
            csrf_token: self.login.csrf_token(),
            note: account_notice,
            profile: self.call(profiles::ShowProfile { jid: self.jid.clone() }).await?,
            assigned_name: self.assigned_name().await?,
            muted_until: mutes::find(self.context, &self.jid, None)
                .await?
                .map(|mute| humanize::time(&mute.until)),
            devices: self.call(devices::ListUserDevices { jid: self.jid.clone() }).await?,
            invitations: self.invitations().await?,
            length_min: self.length_min(),
            deletion_refusal: self.deletion_refusal().await?,
            undo_delete_days: self.context.undo_delete_days(),
        };
        Ok(page(self.layout, status, &overview))
    }

    pub(super) async fn show(&self, query: &str) -> OperationResult<HttpResponse> {
        self.page(
            StatusCode::OK,
            FLASH_MESSAGE_IDS
                .into_iter()
                .find(|id| *id == query)
                .map_or(AccountNotice::Nothing, AccountNotice::Success),
        )
        .await
    }

    /// Handles a form whose CSRF token has been checked.
    pub(super) async fn handle_form(
        &self,
        action: &str,
        values: &FormValues,
    ) -> OperationResult<HttpResponse> {
        let (status, problem) = match self.try_action(action, values).await {
            Ok(Ok(result)) => {
                tracing::info!(account = %self.jid, action, address = %self.peer, "a user made a change on the account page");
                return Ok(result);
            }
            Ok(Err(problem)) => (StatusCode::BAD_REQUEST, problem),
            Err(error) => (error_status(&error), problem(&error)),
        };
        self.page(status, AccountNotice::Problem(problem)).await
    }

    /// Performs the action of a form. The inner error is the id of a localised message.
    async fn try_action(
        &self,
        action: &str,
        values: &FormValues,
    ) -> OperationResult<Result<HttpResponse, &'static str>> {
        let jid = self.jid.clone();
        match (action, self.length_min()) {
            ("logout", _) => {
                self.context.log_out_owner(&self.login.secret).await?;
                return Ok(Ok(with_login(redirect("./"), "")));
            }
            ("export", _) => {
                return export::account(self.context, &self.login.caller, jid.as_str()).await.map(Ok);
            }
            ("invite", _) if self.invitations().await?.is_some_and(|open| open < OWN_INVITATIONS_MAX) => {
                let input = invitations::InvitePerson {
                    contact: Some(jid),
                    host: None,
                    name: None,
                    groups: Vec::new(),
                    days: invitations::DEFAULT_DAYS,
                    note: None,
                    renew: false,
                };
                let InvitationDetails { url, uri, .. } = self.call(input).await?;
                return self.page(StatusCode::OK, AccountNotice::Link(url.unwrap_or(uri))).await.map(Ok);
            }
            ("password" | "delete", Some(_))
                if !self.context.verify_password(self.peer, &self.jid, values.get("current")).await? =>
            {
                return Ok(Err("account-wrong-password"));
            }
            ("password", Some(length_min)) => return self.change_password(values, length_min).await,
            ("delete", Some(_)) => {
                if let Some(refusal) = self.deletion_refusal().await? {
                    return Ok(Err(refusal));
                }
                if self.context.undo_delete_days() > 0 {
                    self.call(user_trash::TrashUsers { accounts: vec![jid], force: false }).await?;
                } else {
                    self.call(users::RemoveUser::account(jid)).await?;
                }
                let page =
                    self.layout.page(StatusCode::OK, &self.layout.language.text("account-deleted"), "");
                return Ok(Ok(with_login(page, "")));
            }
            ("profile", _) => return self.change_profile(values).await,
            ("device", _) => {
                self.call(devices::RemoveUserDevice { jid, id: values.get("id").to_owned() }).await?;
            }
            ("withdraw", _) => {
                self.call(invitation_list::RevokeInvitation { id: None, contact: Some(jid) }).await?;
            }
            _ => return Ok(Err("account-refused")),
        }
        Ok(Ok(redirect("./?account-saved")))
    }

    /// Saves the parts of the profile that the user has changed on the page.
    async fn change_profile(
        &self,
        values: &FormValues,
    ) -> OperationResult<Result<HttpResponse, &'static str>> {
        let jid = self.jid.clone();
        let typed = values.get("name").trim();
        let current = self.call(profiles::ShowProfile { jid: jid.clone() }).await?.name.unwrap_or_default();
        let name = match FieldEdit::of_line(values.get("shown-name"), typed, &current) {
            FieldEdit::Untouched => None,
            FieldEdit::Changed if typed.chars().count() > NAME_CHARS_MAX => {
                return Ok(Err("account-refused"));
            }
            FieldEdit::Changed => Some(typed.to_owned()),
            FieldEdit::Conflict => return Ok(Err("account-name-conflict")),
        };
        let picture = match (values.get("no-picture"), values.get("picture")) {
            ("", "") => None,
            ("", picture) => Some(picture.to_owned()),
            _ => Some(String::new()),
        };
        let is_name_overridden = name.is_some() && self.assigned_name().await?.is_some();
        if name.is_some() || picture.is_some() {
            self.call(profiles::ChangeProfile { jid, name, picture }).await?;
        }
        Ok(Ok(redirect(if is_name_overridden { "./?account-own-name-saved" } else { "./?account-saved" })))
    }

    /// Changes the password. That ends all logins, so this browser gets a new one. It also ends the open invitations,
    /// which somebody with the old password may have created.
    async fn change_password(
        &self,
        values: &FormValues,
        length_min: usize,
    ) -> OperationResult<Result<HttpResponse, &'static str>> {
        let new = values.get("password");
        let repeated = values.get("repeated");
        if new != repeated {
            return Ok(Err("passwords-differ"));
        }
        if new.chars().count() < length_min {
            return Ok(Err("refused-short"));
        }
        let has_invitations = self.invitations().await?.is_some_and(|open| open > 0);
        let input =
            users::SetPassword { jid: self.jid.clone(), password: PasswordInput::new(new.to_owned()) };
        match self.call(input).await {
            Err(error) if error.http_status() == 422 => return Ok(Err("refused-password")),
            changed => changed?,
        };
        let secret = self.context.renew_owner_login(self.peer, &self.jid, new).await?.unwrap_or_default();
        let next = if has_invitations { "./?account-invitations-ended" } else { "./?password-changed" };
        Ok(Ok(with_login(redirect(next), &secret)))
    }
}
