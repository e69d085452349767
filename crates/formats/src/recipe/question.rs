//! One question of a recipe, and the check of its answer.

use primitives::advice::{Advice, Remedy};
use regex::{Regex, RegexBuilder};

const ANSWER_BYTES_MAX: usize = 1024;
const COMPILED_BYTES_MAX: usize = 1 << 20;

#[derive(Clone, Debug, serde::Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Question {
    pub key: String,
    pub label: String,
    #[serde(default)]
    pub help: String,
    /// `None`: it needs an answer.
    pub default: Option<String>,
    #[serde(default)]
    pub choices: Vec<String>,
    /// The whole answer must match it.
    pattern: Option<String>,
    /// The answer is itself a regular expression.
    #[serde(default)]
    pub(super) regex: bool,
    /// `${env:NAME}`, `${var:NAME}` and `${secret:NAME}` in the answer are resolved.
    #[serde(default)]
    pub(super) references: bool,
}

impl Question {
    /// No error quotes the answer, which may be a secret that was pasted in the wrong place.
    pub(super) fn answer(&self, given: Option<&String>) -> Result<String, Advice> {
        let key = &self.key;
        let help = if self.help.is_empty() {
            &self.label
        } else {
            &self.help
        };
        let Some(text) = given.filter(|it| !it.is_empty()).or(self.default.as_ref()) else {
            return Err(Advice::new(format!("`{key}` needs an answer: "))
                .choices([(Remedy::Answer(key.clone()), help.clone())]));
        };
        if text.is_empty() {
            return Ok(String::new());
        }
        if text.len() > ANSWER_BYTES_MAX || text.contains(char::is_control) {
            return Err(
                format!("`{key}` must be one line of at most {ANSWER_BYTES_MAX} bytes").into(),
            );
        }
        if !self.choices.is_empty() {
            let choice = self.choices.iter().find(|it| it.eq_ignore_ascii_case(text));
            return choice.cloned().ok_or_else(|| {
                format!("`{key}` must be one of {}", self.choices.join(", ")).into()
            });
        }
        if self.regex && compile(text).is_none() {
            return Err(format!("`{key}` is not a valid regular expression").into());
        }
        if let Some(pattern) = &self.pattern {
            let whole = compile(&format!("^(?:{pattern})$"));
            let whole =
                whole.ok_or_else(|| format!("the recipe's pattern for `{key}` is not valid"))?;
            if !whole.is_match(text) {
                return Err(format!("`{key}` has the wrong form ({help})").into());
            }
        }
        Ok(text.clone())
    }
}

fn compile(pattern: &str) -> Option<Regex> {
    RegexBuilder::new(pattern)
        .size_limit(COMPILED_BYTES_MAX)
        .build()
        .ok()
}
