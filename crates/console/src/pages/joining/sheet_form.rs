//! The page "Spreadsheet": exports the list of people, and imports it with a preview.

use actix_web::http::StatusCode;
use askama::Template;
use stentor_admin::operations::people::invitations;
use stentor_admin::operations::people::sheet::{self, SheetReport};
use stentor_admin::{Operation, OperationResult};

use super::{DomainChoice, FormResponse, parse_days, sheet_preview, slips_link};
use crate::export::export_url;
use crate::layout::error_status;
use crate::pages::SPREADSHEET;
use crate::request::{ConsoleRequest, FormValues, parse_optional};
use crate::view::{ConsolePage, NoticeBox, PageLink};

#[derive(Template)]
#[template(path = "sheet_form.html")]
struct SheetForm {
    notice: Option<NoticeBox>,
    csrf_token: String,
    domains: DomainChoice,
    file: String,
    disables_missing: bool,
    enables_listed: bool,
    days: String,
}

/// The page with an empty form.
pub(crate) async fn spreadsheet(request: &ConsoleRequest) -> ConsolePage {
    let values = FormValues(vec![("host".to_owned(), request.parameter("host").to_owned())]);
    page(request, &values, None).await
}

async fn page(request: &ConsoleRequest, values: &FormValues, notice: Option<NoticeBox>) -> ConsolePage {
    let domains = DomainChoice::load(request, values).await;
    let mut page = ConsolePage::new(SPREADSHEET, "Spreadsheet");
    page.intro =
        "Export the list of people, edit it in a spreadsheet, and import it again. You see every change \
                  before it is made."
            .to_owned();
    let export = export_url(&sheet::ExportSheet::METADATA, &[("host", &domains.chosen)]);
    page.set_actions([slips_link(request, &domains.chosen), Some(PageLink::new("Export the list", export))]);
    if request.may_call(&sheet::ImportSheet::METADATA) {
        page.add(form(request, domains, values, notice));
    }
    page
}

fn form(
    request: &ConsoleRequest,
    domains: DomainChoice,
    values: &FormValues,
    notice: Option<NoticeBox>,
) -> SheetForm {
    SheetForm {
        notice,
        csrf_token: request.csrf_token.clone(),
        domains,
        file: values.get("file").to_owned(),
        disables_missing: values.get("disable_missing") == "true",
        enables_listed: values.get("enable_listed") == "true",
        days: if values.contains("days") {
            values.get("days").to_owned()
        } else {
            sheet::DEFAULT_DAYS.to_string()
        },
    }
}

/// Shows the preview of a file, or applies it.
pub(super) async fn submit(request: &ConsoleRequest, values: &FormValues) -> FormResponse {
    let report = match import(request, values).await {
        Ok(report) => report,
        // The form keeps the file, so one click gives a new preview.
        Err(error) => {
            return (error_status(&error), page(request, values, Some(NoticeBox::error(&error))).await);
        }
    };
    let mut page = sheet_preview::page(request, values, &report);
    if report.bad_rows > 0 {
        page.add(form(request, DomainChoice::load(request, values).await, values, None));
    }
    (StatusCode::OK, page)
}

async fn import(request: &ConsoleRequest, values: &FormValues) -> OperationResult<SheetReport> {
    let input = sheet::ImportSheet {
        file: parse_optional("file", values.get("file"))?.unwrap_or_default(),
        host: parse_optional("host", values.get("host"))?,
        disable_missing: values.get("disable_missing") == "true",
        enable_listed: values.get("enable_listed") == "true",
        only_leavers: false,
        days: parse_days(values, sheet::DEFAULT_DAYS)?,
        apply: parse_optional("apply", values.get("apply"))?,
    };
    request.call(&input).await
}
