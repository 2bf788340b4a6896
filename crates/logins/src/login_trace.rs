//! The record of what a provider did, for `stentor check login`.

use std::fmt::Display;

use crate::limits::QUOTED_MAX;

/// The steps of one request to a provider. A real login records none.
#[derive(Debug, Default)]
pub struct LoginTrace(Option<Vec<String>>);

impl LoginTrace {
    /// Records every step.
    pub fn recording() -> Self {
        Self(Some(Vec::new()))
    }

    /// Adds a step that has succeeded. It must not quote a secret.
    pub fn record(&mut self, step: impl Display) {
        if let Some(steps) = &mut self.0 {
            steps.push(step.to_string());
        }
    }

    /// Takes the steps so far, in order.
    pub fn take(&mut self) -> Vec<String> {
        self.0.as_mut().map(std::mem::take).unwrap_or_default()
    }
}

/// The start of an external text, in quotes and without control characters.
pub(crate) fn quoted(text: &str) -> String {
    format!("{:?}", text.chars().take(QUOTED_MAX).collect::<String>())
}
