//! `stentor profile`: the name and the picture that others see of an account.

use clap::Args;
use data_encoding::BASE64;
use futures_util::future::try_join_all;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_entity_core::account_model::profile::{AVATAR_DATA_NODE, NICK_NODE};
use stentor_entity_core::mutes::MuteScope;
use stentor_entity_core::protocol::names::AssignName;
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::ns::VCARD;
use stentor_xmpp::{BareJid, IqType, ns};

use super::person_names::{NameTable, PersonNames};
use crate::cli::{CliError, CliSession, table};
use crate::inputs::AccountJid;
use crate::limits::{CONTROL_PAGE_ENTRIES_MAX, WALK_PAGE_SIZE};
use crate::operations::programs::sending::validate_text;
use crate::operations::shared::invited_people::ROLE_FOR_NAMES;
use crate::operations::shared::mutes;
use crate::{
    AdminContext, AdminRole, Caller, CallerIdentity, ControlError, Done, Operation, OperationEffect,
    OperationMetadata, OperationResult, OperationTarget,
};

/// The magic bytes of the supported image formats, with their media types.
const IMAGE_SIGNATURES: [(&[u8], &str); 4] = [
    (b"\x89PNG", "image/png"),
    (b"\xff\xd8\xff", "image/jpeg"),
    (b"GIF8", "image/gif"),
    (b"RIFF", "image/webp"),
];

/// Show the names of several accounts
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ListProfiles {
    /// Up to 500 accounts. Accounts that do not exist are skipped
    #[arg(required = true)]
    pub accounts: Vec<AccountJid>,
}

/// The names of an account.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ProfileEntry {
    /// The account's address.
    pub jid: String,
    /// The account's full name, followed by its nickname if that differs.
    pub name: Option<String>,
    /// The name that an administrator has given, and the person's own.
    #[serde(flatten)]
    #[schemars(description = "")]
    pub names: PersonNames,
    /// The SHA-1 of its picture, if it has one.
    pub picture_hash: Option<String>,
}

impl Operation for ListProfiles {
    const METADATA: OperationMetadata =
        OperationMetadata::new("profile.list", ROLE_FOR_NAMES, OperationEffect::Reads);
    type Output = Vec<ProfileEntry>;

    fn target(&self) -> OperationTarget {
        self.accounts
            .iter()
            .fold(OperationTarget::server(), |target, account| target.with_domain(account.domain()))
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<Self::Output> {
        if self.accounts.len() > CONTROL_PAGE_ENTRIES_MAX {
            return Err(ControlError::bad_request(format!(
                "specify at most {CONTROL_PAGE_ENTRIES_MAX} accounts"
            )));
        }
        let mut entries = Vec::new();
        for batch in self.accounts.chunks(WALK_PAGE_SIZE) {
            let profiles = try_join_all(batch.iter().map(|account| context.profile_summary(account))).await?;
            for (account, profile) in batch.iter().zip(profiles) {
                let Some(profile) = profile else { continue };
                entries.push(ProfileEntry {
                    jid: account.to_string(),
                    name: profile.name(),
                    names: PersonNames::new(&profile),
                    picture_hash: profile.picture_hash,
                });
            }
        }
        Ok(entries)
    }

    fn format_output(&self, entries: &Self::Output) -> Vec<String> {
        let row = |entry: &ProfileEntry| {
            vec![entry.jid.clone(), entry.names.label().unwrap_or_else(|| "-".to_owned())]
        };
        table(&["ACCOUNT", "NAME"], &entries.iter().map(row).collect::<Vec<_>>())
    }
}

/// Show an account's name and picture
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ShowProfile {
    /// The account's address
    pub jid: AccountJid,
}

/// The name and the picture of an account.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Profile")]
pub struct AccountProfile {
    /// The name.
    pub name: Option<String>,
    /// The picture, in base64.
    pub picture: Option<String>,
    /// The picture's media type.
    pub picture_type: Option<String>,
}

impl Operation for ShowProfile {
    const METADATA: OperationMetadata =
        OperationMetadata::new("profile.show", AdminRole::Moderate, OperationEffect::Reads);
    type Output = AccountProfile;

    fn target(&self) -> OperationTarget {
        OperationTarget::account(&self.jid)
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<AccountProfile> {
        let card = card(context, &self.jid).await?;
        let photo = |part| Some(card.child("PHOTO", VCARD)?.child(part, VCARD)?.text());
        Ok(AccountProfile {
            name: display_name(context, &self.jid, &card).await?,
            picture: photo("BINVAL").map(|text| text.split_whitespace().collect()),
            picture_type: photo("TYPE"),
        })
    }

    fn format_output(&self, profile: &AccountProfile) -> Vec<String> {
        let shown = |text: &Option<String>| text.clone().unwrap_or_else(|| "-".to_owned());
        vec![
            format!("name:    {}", shown(&profile.name)),
            format!("picture: {}", shown(&profile.picture_type)),
        ]
    }

    fn run_cli(self, cli_session: &mut CliSession) -> Result<(), CliError> {
        let profile = cli_session.call(&self)?;
        let names = NameTable::fetch(cli_session, [self.jid.as_str()])?;
        let mut lines = self.format_output(&profile);
        lines.extend(names.assigned_name(self.jid.as_str()).map(|name| format!("assigned name: {name}")));
        cli_session.output.print(&profile, |_| lines)
    }
}

/// Change an account's name or picture. Its contacts see the change
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ChangeProfile {
    /// The account's address
    pub jid: AccountJid,
    /// The name. Contact lists keep it if the user sets another one. An empty value removes the name
    #[arg(long)]
    pub name: Option<String>,
    /// The picture: PNG, JPEG, GIF or WebP, in base64. An empty value removes the picture
    #[arg(long, value_name = "BASE64")]
    pub picture: Option<String>,
}

impl Operation for ChangeProfile {
    const METADATA: OperationMetadata =
        OperationMetadata::new("profile.change", AdminRole::Administer, OperationEffect::Changes)
            .large_input();
    type Output = Done;

    fn target(&self) -> OperationTarget {
        OperationTarget::account(&self.jid)
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult {
        let is_by_owner = matches!(caller.identity, CallerIdentity::Owner(_));
        if is_by_owner && let Some(mute) = mutes::read(context, &self.jid, None).await? {
            return Err(ControlError::forbidden(mute.explanation(MuteScope::Account)));
        }
        let old = card(context, &self.jid).await?;
        // A full name that differs from the displayed name is a field of its own, which a new name does not replace.
        let keeps_full_name = match (self.name.as_deref(), card_text(&old, "FN")) {
            (None, _) => true,
            (Some(""), _) | (_, None) => false,
            (Some(_), full_name) => full_name != display_name(context, &self.jid, &old).await?,
        };
        let is_kept = |field: &stentor_xml::ElementRef<'_>| match field.name() {
            "FN" => keeps_full_name,
            "NICKNAME" => self.name.is_none(),
            "PHOTO" => self.picture.is_none(),
            _ => true,
        };
        let mut card =
            old.children().filter(is_kept).fold(ElementBuilder::new("vCard", VCARD), ElementBuilder::child);
        if let Some(name) = self.name.as_deref().filter(|name| !name.is_empty()) {
            validate_text(name)?;
            if !keeps_full_name {
                card = card.open("FN", VCARD).text(name).close();
            }
            card = card.open("NICKNAME", VCARD).text(name).close();
        }
        if let Some(picture) = self.picture.as_deref().filter(|picture| !picture.is_empty()) {
            let picture: String = picture.split_whitespace().collect();
            let photo = card.open("PHOTO", VCARD).open("TYPE", VCARD).text(media_type(&picture)?).close();
            card = photo.open("BINVAL", VCARD).text(&picture).close().close();
        }
        context.request_as((&self.jid, None), IqType::Set, &card.build()).await?;
        if self.picture.as_deref() == Some("") {
            purge_pictures(context, &self.jid).await?;
        }
        if let Some(name) = &self.name {
            let item = nick("publish").open("item", ns::PUBSUB).attr("id", "current");
            context
                .request_as((&self.jid, None), IqType::Set, &item.open("nick", NICK_NODE).text(name).build())
                .await?;
            if !is_by_owner {
                context.send_request(&self.jid, AssignName { name: Some(name.clone()) }).await?;
            }
        }
        Done::OK
    }

    fn format_output(&self, _: &Done) -> Vec<String> {
        vec!["the profile is changed".to_owned()]
    }
}

async fn card(context: &AdminContext, account: &BareJid) -> OperationResult<Element> {
    let empty = ElementBuilder::new("vCard", VCARD).build();
    Ok(context.request_as((account, None), IqType::Get, &empty).await?.unwrap_or(empty))
}

/// Deletes the data of an account's pictures. A vCard does not show those that a client has only disabled (XEP-0084 3.5).
async fn purge_pictures(context: &AdminContext, account: &BareJid) -> OperationResult<()> {
    let purge = ElementBuilder::new("pubsub", ns::PUBSUB_OWNER).open("purge", ns::PUBSUB_OWNER);
    let purge = purge.attr("node", AVATAR_DATA_NODE).build();
    match context.request_as((account, None), IqType::Set, &purge).await {
        Err(error) if error.kind != crate::ControlErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

/// The text of a vCard's field. `None` if it is missing or empty.
fn card_text(card: &Element, field: &str) -> Option<String> {
    Some(card.child(field, VCARD)?.text()).filter(|text| !text.is_empty())
}

/// The name in the profile: the published nickname, or else the vCard's nickname or full name.
async fn display_name(
    context: &AdminContext,
    account: &BareJid,
    card: &Element,
) -> OperationResult<Option<String>> {
    let items = nick("items").attr("max_items", "1").build();
    let nickname = match context.request_as((account, None), IqType::Get, &items).await {
        Err(error) if error.kind == crate::ControlErrorKind::NotFound => None,
        items => items?.and_then(|pubsub| {
            Some(pubsub.children().next()?.children().next()?.child("nick", NICK_NODE)?.text())
        }),
    };
    let nickname = nickname.filter(|name| !name.is_empty());
    Ok(nickname.or_else(|| card_text(card, "NICKNAME")).or_else(|| card_text(card, "FN")))
}

fn nick(verb: &str) -> ElementBuilder {
    ElementBuilder::new("pubsub", ns::PUBSUB).open(verb, ns::PUBSUB).attr("node", NICK_NODE)
}

fn media_type(picture: &str) -> OperationResult<&'static str> {
    let bytes = BASE64
        .decode(picture.as_bytes())
        .map_err(|_| ControlError::bad_request("the picture is not valid base64"))?;
    image_type(&bytes)
        .ok_or_else(|| ControlError::refused("the picture must be a PNG, JPEG, GIF or WebP image"))
}

/// The media type of a picture, by its first bytes. `None` for any other format.
pub fn image_type(bytes: &[u8]) -> Option<&'static str> {
    IMAGE_SIGNATURES.iter().find(|(start, _)| bytes.starts_with(start)).map(|(_, kind)| *kind)
}
