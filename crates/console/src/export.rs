//! Downloads: an account's data, the list of people, and any other list as CSV. The latter is sent page by page, so its
//! size does not matter.

use std::io;

use actix_web::http::header::{CACHE_CONTROL, CONTENT_DISPOSITION, X_CONTENT_TYPE_OPTIONS};
use actix_web::{HttpResponse, HttpResponseBuilder, web};
use futures_util::{StreamExt as _, stream};
use serde_json::Value;
use stentor_admin::operations::people::user_export::ExportUser;
use stentor_admin::operations::people::{profiles, sheet, user_list};
use stentor_admin::spreadsheet::{BYTE_ORDER_MARK, csv_lines};
use stentor_admin::{
    AdminContext, Caller, ControlError, Operation, OperationEffect, OperationEntry, OperationMetadata,
    OperationResult,
};

use crate::generic_output::{at, keys, plain, resume_cursor};
use crate::people;
use crate::request::{ConsoleRequest, parse_optional, parse_required};
use crate::view::address;

/// The column for people's names in the list of accounts. `user.list` leaves it empty, so the export fills it.
const NAME_COLUMN: &str = "name";

/// Starts a response that the browser saves as a file.
fn download(name: &str, media_type: &str) -> HttpResponseBuilder {
    let mut response = HttpResponse::Ok();
    response
        .insert_header((CONTENT_DISPOSITION, format!("attachment; filename=\"{name}\"")))
        .insert_header((CACHE_CONTROL, "no-store"))
        .insert_header((X_CONTENT_TYPE_OPTIONS, "nosniff"))
        .content_type(media_type);
    response
}

/// The URL that downloads the result of an operation with these values.
pub(crate) fn export_url(metadata: &OperationMetadata, values: &[(&str, &str)]) -> String {
    address(&format!("/console/export/{}", metadata.name), values)
}

/// The data of an account, as a ZIP archive.
pub(crate) async fn account(
    context: &AdminContext,
    caller: &Caller,
    jid: &str,
) -> OperationResult<HttpResponse> {
    caller.require_role(&ExportUser::METADATA)?;
    let archive = context.export_archive(caller, ExportUser { jid: parse_required("jid", jid)? }).await?;
    Ok(download("account.zip", "application/zip").streaming(archive))
}

/// The list of a domain's people, to edit in a spreadsheet.
pub(crate) async fn people_sheet(request: &ConsoleRequest) -> OperationResult<HttpResponse> {
    request.caller.require_role(&sheet::ExportSheet::METADATA)?;
    let export = request
        .call(&sheet::ExportSheet { host: parse_optional("host", request.parameter("host"))? })
        .await?;
    Ok(download("people.csv", "text/csv; charset=utf-8").body(export.csv))
}

/// Streams the entries of a list operation as CSV. The query string holds its input. If a later page fails, the
/// connection is aborted, so that the browser does not treat the file as complete.
pub(crate) async fn csv(
    request: &ConsoleRequest,
    entry: &'static OperationEntry,
) -> OperationResult<HttpResponse> {
    let schema = entry.output_schema();
    let mut columns: Vec<_> =
        keys(at(&schema, &["properties", "entries", "items"])).into_iter().map(str::to_owned).collect();
    let is_list = at(&schema, &["properties", "has_more"]).is_object() && !columns.is_empty();
    if entry.metadata.effect != OperationEffect::Reads || !is_list {
        return Err(ControlError::not_found("there is no such list; check the address, or use the menu"));
    }
    // These fields are empty in a plain list.
    columns.retain(|column| !matches!(column.as_str(), "assigned_name" | "chosen_name" | "invited_count"));
    if is_account_list(entry) && !request.may_call(&profiles::ListProfiles::METADATA) {
        columns.retain(|column| column != NAME_COLUMN);
    }
    let head = BYTE_ORDER_MARK.to_owned() + &csv_lines([columns.clone()])?;
    let export = CsvExport { request: request.clone(), entry, columns };
    let (first, after) = export.page(None).await?;
    let others = stream::try_unfold((export, after), async |(export, after): (CsvExport, Option<String>)| {
        let Some(after) = after else { return Ok::<_, io::Error>(None) };
        let (rows, after) = export.page(Some(after)).await.map_err(io::Error::other)?;
        Ok(Some((web::Bytes::from(rows), (export, after))))
    });
    let name = entry.metadata.name.replace('.', "-");
    Ok(download(&format!("{name}.csv"), "text/csv; charset=utf-8")
        .streaming(stream::iter([Ok([head, first].concat().into())]).chain(others)))
}

fn is_account_list(entry: &OperationEntry) -> bool {
    entry.metadata.name == user_list::ListUsers::METADATA.name
}

/// Adds people's names to a page of `user.list`, if the person may see them.
async fn add_names(request: &ConsoleRequest, page: &mut Value) -> OperationResult<()> {
    let Some(accounts) = page.get_mut("entries").and_then(Value::as_array_mut) else { return Ok(()) };
    let addresses: Vec<&str> = accounts.iter().filter_map(|account| at(account, &["jid"]).as_str()).collect();
    let mut profiles = people::profiles(request, &addresses).await?;
    for account in accounts.iter_mut().filter_map(Value::as_object_mut) {
        let profile = account.get("jid").and_then(Value::as_str).and_then(|jid| profiles.remove(jid));
        if let Some(name) = profile.and_then(|profile| profile.names.label()) {
            account.insert(NAME_COLUMN.to_owned(), Value::String(name));
        }
    }
    Ok(())
}

struct CsvExport {
    request: ConsoleRequest,
    entry: &'static OperationEntry,
    columns: Vec<String>,
}

impl CsvExport {
    /// Returns the CSV lines of one page, and the cursor of the next.
    async fn page(&self, after: Option<String>) -> OperationResult<(String, Option<String>)> {
        let mut form = self.request.query.0.clone();
        form.extend(after.map(|after| ("after".to_owned(), after)));
        let mut output =
            self.request.dispatch(self.entry.metadata.name, self.entry.parse_form(&form)?).await?;
        if is_account_list(self.entry) {
            add_names(&self.request, &mut output).await?;
        }
        let row = |entry: &Value| self.columns.iter().map(|key| plain(at(entry, &[key]))).collect();
        let rows = at(&output, &["entries"]).as_array().into_iter().flatten().map(row);
        Ok((csv_lines(rows)?, resume_cursor(self.entry, &output)))
    }
}
