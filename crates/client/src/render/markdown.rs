//! `muster diff` as a pull request comment.
//!
//! Text from manifests and agents appears only in code spans and code blocks. Backslashes would stop Markdown, but not
//! a forge's mentions, issue references and commands.

use crate::render::Style;
use crate::render::diff::{self, Diff, Layout, Section};
use crate::render::text::{cut, plural};

/// GitHub refuses comments of more than 65,536 characters.
const COMMENT_BYTES_MAX: usize = 60_000;
/// Leaves room for refusals after any number of effects.
const SECTION_BYTES_MAX: usize = 12_000;
const GROUP_LINES_MAX: usize = 100;
const LINE_CHARS_MAX: usize = 500;

pub fn comment(found: &Diff, style: &Style) -> String {
    let mut text = format!("## Muster: {}\n", diff::summary(&found.response));
    let mut omitted = 0;
    for chapter in diff::chapters(found, GROUP_LINES_MAX, style) {
        let heading = match chapter.heading.as_str() {
            "" => String::new(),
            heading => format!("\n### {}\n", span(heading)),
        };
        let mut parts = [heading]
            .into_iter()
            .chain(chapter.sections.iter().map(section));
        let fits = omitted == 0
            && parts.all(|part| {
                let fits = text.len() + part.len() <= COMMENT_BYTES_MAX;
                text += if fits { &part } else { "" };
                fits
            });
        omitted += u64::from(!fits && (omitted == 0 || !chapter.heading.is_empty()));
    }
    if omitted > 0 {
        text += &format!(
            "\n**Truncated:** details of {} are missing. Run `muster diff` to see them.\n",
            plural(omitted, "object")
        );
    }
    text
}

fn section(section: &Section) -> String {
    let line = |line: &str| match section.layout {
        Layout::List => format!("- {}\n", span(line)),
        // GitLab finds commands with a simpler parser, for which such a line could end the block or be a command.
        _ if line.starts_with(['`', '/']) => format!(" {}\n", cut(line, LINE_CHARS_MAX)),
        _ => format!("{}\n", cut(line, LINE_CHARS_MAX)),
    };
    let all = section.body.lines();
    let all = all.filter(|it| section.layout != Layout::List || !it.trim().is_empty());
    let (mut body, mut omitted) = (String::new(), 0);
    for line in all.map(line) {
        match omitted == 0 && body.len() + line.len() <= SECTION_BYTES_MAX {
            true => body += &line,
            false => omitted += 1,
        }
    }
    let fence = "`".repeat(longest_run(&body).max(2) + 1);
    let body = match section.layout {
        Layout::List => body,
        Layout::Diff => format!("{fence}diff\n{body}{fence}\n"),
        Layout::Preformatted => format!("{fence}text\n{body}{fence}\n"),
    };
    let more = match omitted {
        0 => String::new(),
        omitted => format!("\n… and {}\n", plural(omitted, "more line")),
    };
    format!("\n**{}**\n\n{body}{more}", section.title)
}

fn span(line: &str) -> String {
    let line = cut(line.trim(), LINE_CHARS_MAX);
    match longest_run(&line) {
        0 => format!("`{line}`"),
        run => format!("{0} {line} {0}", "`".repeat(run + 1)),
    }
}

/// Of backticks.
fn longest_run(text: &str) -> usize {
    text.split(|c| c != '`').map(str::len).max().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use proto::api;

    use super::*;
    use crate::render::diff::tests::changed;

    fn of(objects: Vec<api::ObjectDiff>) -> String {
        let response = api::DiffManifestsResponse {
            objects,
            ..Default::default()
        };
        comment(
            &Diff {
                response,
                content: vec![],
            },
            &Style::default(),
        )
    }

    #[test]
    fn text_cannot_leave_its_code_span_or_block() {
        let mut object = changed("a", "1\n```\n/merge\r# @all");
        object.refusals = vec!["``x` <img>\n@all".into()];
        let text = of(vec![object]);
        for expected in [
            "\n- ``` family/a r4: ``x` <img> @all ```\n",
            "\n````diff\n3 agents of role agent get this diff\n+ a: 1\n ```\n /merge # @all\n````\n",
        ] {
            assert!(text.contains(expected), "{expected} in\n{text}");
        }
    }

    #[test]
    fn a_huge_change_fits_a_comment_and_keeps_its_refusals() {
        let diff = format!("+{}\n", "é".repeat(2_000)).repeat(200);
        let mut objects = vec![changed("a", &diff); 50];
        let effect = api::Effect {
            message: "`".repeat(400),
            ..Default::default()
        };
        objects[0].preview.as_mut().unwrap().effects = vec![effect; 100];
        objects[49].refusals = vec!["it takes over 3 agents".into()];
        let text = of(objects);
        assert!(text.len() < 65_536, "{}", text.len());
        assert!(text.contains("it takes over 3 agents"));
        assert!(text.contains("**Truncated:** details of 4"), "{text}");
        let fences = text.lines().filter(|line| line.starts_with("```"));
        assert_eq!(fences.count() % 2, 0);
    }
}
