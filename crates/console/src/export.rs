//! Downloads: an account's data, and a whole list as CSV. A list is sent page by page, so its size does not matter.

use std::io;

use actix_web::http::header::{CACHE_CONTROL, CONTENT_DISPOSITION, X_CONTENT_TYPE_OPTIONS};
use actix_web::{HttpResponse, HttpResponseBuilder, web};
use futures_util::{StreamExt as _, stream};
use serde_json::Value;
use stentor_admin::operations::user_export::{self, Exported};
use stentor_admin::{About, Answer, ControlError, Effect, Entry, Operation};

use crate::answers::{at, keys, plain, rest};
use crate::view::address;
use crate::visit::{Visit, parse_required};

/// Without it, Excel does not read the file as UTF-8.
const BYTE_ORDER_MARK: &str = "\u{feff}";

/// The head of a file that the browser saves.
pub(crate) fn download(name: &str, media_type: &str) -> HttpResponseBuilder {
    let mut answer = HttpResponse::Ok();
    answer
        .insert_header((CONTENT_DISPOSITION, format!("attachment; filename=\"{name}\"")))
        .insert_header((CACHE_CONTROL, "no-store"))
        .insert_header((X_CONTENT_TYPE_OPTIONS, "nosniff"))
        .content_type(media_type);
    answer
}

/// The URL that downloads the result of an operation with these values.
pub(crate) fn export_url(about: &About, values: &[(&str, &str)]) -> String {
    address(&format!("/console/export/{}", about.name), values)
}

/// The data of an account, as XEP-0227.
pub(crate) async fn account(visit: &Visit, jid: &str) -> Answer<HttpResponse> {
    visit.caller.expect_role(&user_export::Export::ABOUT)?;
    let input = user_export::Export { jid: parse_required("jid", jid)? };
    let Exported { xml, .. } = visit.call(&input).await?;
    Ok(download("account.xml", "application/xml").body(xml))
}

/// The entries of an operation that lists something. The page's address has its input. If a later page fails, the
/// connection breaks, so the browser does not take the file for complete.
pub(crate) async fn csv(visit: &Visit, entry: &'static Entry) -> Answer<HttpResponse> {
    let schema = entry.output_schema();
    let columns: Vec<_> =
        keys(at(&schema, &["properties", "entries", "items"])).into_iter().map(str::to_owned).collect();
    let is_list = at(&schema, &["properties", "has_more"]).is_object() && !columns.is_empty();
    if entry.about.effect != Effect::Reads || !is_list {
        return Err(ControlError::not_found("there is no such list"));
    }
    let head = [BYTE_ORDER_MARK.as_bytes(), &lines([columns.clone()])?].concat();
    let export = Export { visit: visit.clone(), entry, columns };
    let (first, after) = export.page(None).await?;
    let others = stream::try_unfold((export, after), async |(export, after): (Export, Option<String>)| {
        let Some(after) = after else { return Ok::<_, io::Error>(None) };
        let (rows, after) = export.page(Some(after)).await.map_err(io::Error::other)?;
        Ok(Some((web::Bytes::from(rows), (export, after))))
    });
    let name = entry.about.name.replace('.', "-");
    Ok(download(&format!("{name}.csv"), "text/csv; charset=utf-8")
        .streaming(stream::iter([Ok([head, first].concat().into())]).chain(others)))
}

struct Export {
    visit: Visit,
    entry: &'static Entry,
    columns: Vec<String>,
}

impl Export {
    /// The lines of a page, and the start of the next one.
    async fn page(&self, after: Option<String>) -> Answer<(Vec<u8>, Option<String>)> {
        let mut form = self.visit.query.0.clone();
        form.extend(after.map(|after| ("after".to_owned(), after)));
        let output = self.visit.dispatch(self.entry.about.name, self.entry.input_of(&form)?).await?;
        let row = |entry: &Value| self.columns.iter().map(|key| as_text(plain(at(entry, &[key])))).collect();
        let rows = at(&output, &["entries"]).as_array().into_iter().flatten().map(row);
        Ok((lines(rows)?, rest(self.entry, &output)))
    }
}

/// Each cell is in quotes, so that no spreadsheet splits it at a semicolon.
fn lines(rows: impl IntoIterator<Item = Vec<String>>) -> Answer<Vec<u8>> {
    let mut writer = csv::WriterBuilder::new().quote_style(csv::QuoteStyle::Always).from_writer(Vec::new());
    rows.into_iter().try_for_each(|row| writer.write_record(row)).map_err(ControlError::fault)?;
    writer.into_inner().map_err(ControlError::fault)
}

/// Puts an apostrophe before a text that a spreadsheet would take for a formula.
fn as_text(cell: String) -> String {
    let is_formula = cell.trim_start().starts_with(['=', '+', '-', '@', '＝', '＋', '－', '＠']);
    if is_formula { format!("'{cell}") } else { cell }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formulas_stay_text() {
        let cells = ["=1+1", "\t@SUM(A1)", "+49", "a;=1", "\"b\"\n"].map(|cell| as_text(cell.to_owned()));
        let written = String::from_utf8(lines([cells.into()]).unwrap()).unwrap();
        assert_eq!(written, "\"'=1+1\",\"'\t@SUM(A1)\",\"'+49\",\"a;=1\",\"\"\"b\"\"\n\"\n");
    }
}
