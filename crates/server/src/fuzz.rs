//! Bodies of the fuzz targets: plain functions that assert a property of any bytes.

pub use stentor_admin::fuzz::{body, table};
pub use stentor_admin::socket::fuzz as control;
pub use stentor_console::fuzz as form;
