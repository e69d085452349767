//! A message whose remedies are typed, so that the CLI can name a flag where the console names a field.

use std::fmt;

/// Something that a caller can change in its request, or do instead.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Remedy {
    /// Name this `FAMILY/ROLE`.
    Family(String),
    /// Select every agent of this `FAMILY/ROLE`.
    WholeRole(String),
    /// Name this exporter or pipeline as the backend.
    Backend(String),
    AnyBackend,
    OtherName,
    Replace,
    /// Build on this revision.
    Revision(u64),
    /// Answer the recipe's question with this key.
    Answer(String),
    Selector,
    /// Choose a selector and a family that match some agents.
    MatchingAgents,
    Import,
    /// Edit the manifest where its Git source keeps it.
    Repository,
    /// Look at the rollouts of this family.
    ListRollouts(String),
    /// Undo the last change of this family.
    Undo(String),
    /// Confirm that the rollout reaches this many agents.
    Reach(u64),
}

/// It displays as the CLI words it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Advice {
    parts: Vec<AdvicePart>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AdvicePart {
    pub text: String,
    /// Set if the text is the CLI's wording of a remedy.
    pub remedy: Option<Remedy>,
}

impl Remedy {
    /// In a list of arguments, only the first has the verb.
    fn for_cli(&self, is_first: bool) -> String {
        let pass = if is_first { "pass " } else { "" };
        match self {
            Self::Family(owner) => format!("{pass}`--family {owner}`"),
            Self::WholeRole(owner) => format!("{pass}`--family {owner}` without a selector"),
            Self::Backend(name) => format!("{pass}`--backend {name}`"),
            Self::AnyBackend => format!("{pass}one of its exporters or pipelines to `--backend`"),
            Self::OtherName => format!("{pass}another `--name`"),
            Self::Replace => format!("{pass}`--replace`"),
            Self::Revision(number) => format!("{pass}`--revision {number}`"),
            Self::Answer(key) => format!("{pass}`--set {key}=VALUE`"),
            Self::Selector => format!("{pass}a selector"),
            Self::MatchingAgents => {
                format!("{pass}a selector and a family for which `muster agents list` shows some")
            }
            Self::Import => "with `muster families import`".to_owned(),
            Self::Repository => format!("{pass}its manifest to `-f`, in that repository"),
            Self::ListRollouts(family) => format!("with `muster rollout list --family {family}`"),
            Self::Undo(family) => format!("with `muster rollout undo {family}`"),
            Self::Reach(agents) => format!("with --reach {agents}"),
        }
    }
}

impl Advice {
    pub fn new(text: impl Into<String>) -> Self {
        Advice::default().text(text)
    }

    #[must_use]
    pub fn text(mut self, text: impl Into<String>) -> Self {
        self.parts.push(AdvicePart {
            text: text.into(),
            remedy: None,
        });
        self
    }

    #[must_use]
    pub fn remedy(mut self, remedy: Remedy) -> Self {
        self.parts.push(AdvicePart {
            text: remedy.for_cli(!self.has_remedy()),
            remedy: Some(remedy),
        });
        self
    }

    /// Adds alternatives, each with a remark that follows it in brackets unless it is empty.
    #[must_use]
    pub fn choices(mut self, choices: impl IntoIterator<Item = (Remedy, String)>) -> Self {
        for (at, (remedy, remark)) in choices.into_iter().enumerate() {
            if at > 0 {
                self = self.text(" or ");
            }
            self = self.remedy(remedy);
            if !remark.is_empty() {
                self = self.text(format!(" ({remark})"));
            }
        }
        self
    }

    pub fn has_remedy(&self) -> bool {
        self.parts.iter().any(|it| it.remedy.is_some())
    }

    pub fn parts(&self) -> &[AdvicePart] {
        &self.parts
    }
}

impl fmt::Display for Advice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.parts.iter().try_for_each(|it| f.write_str(&it.text))
    }
}

impl From<String> for Advice {
    fn from(text: String) -> Self {
        Advice::new(text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_of_arguments_has_one_verb() {
        let choices = [
            (Remedy::Family("a/b".into()), "1 agent".to_owned()),
            (Remedy::Family("c/d".into()), String::new()),
        ];
        let advice = Advice::new("the agents belong to 2 roles: ").choices(choices);
        assert_eq!(
            advice.to_string(),
            "the agents belong to 2 roles: pass `--family a/b` (1 agent) or `--family c/d`"
        );
    }

    #[test]
    fn text_that_looks_like_a_flag_is_no_remedy() {
        assert!(!Advice::new("`--name` is not a port").has_remedy());
    }
}
