//! Adding, editing and removing, on configs in the styles that people write.

use otelconfig::family::delivery_hash;
use primitives::digest::Digest;
use proptest::prelude::*;
use proptest::sample::{select, subsequence};
use proptest::test_runner::RngSeed;

use super::*;
use crate::yaml_file::write;

const PROCESSORS: [&str; 4] = ["memory_limiter", "attributes", "transform/scrub", "batch"];
const EXPORTERS: [&str; 3] = ["otlp_http", "otlp_grpc/new", "debug"];

/// The lists of the role's logs pipeline.
#[derive(Clone, Debug)]
struct Lists {
    processors: Vec<&'static str>,
    exporters: Vec<&'static str>,
}

#[derive(Clone, Copy, Debug)]
enum Style {
    Block,
    /// Block lists, with comments.
    Commented,
    /// Each section on one line.
    FlowSections,
    Flow,
    Json,
}

#[derive(Clone, Debug)]
struct Family {
    style: Style,
    /// How a pipeline without processors is written.
    no_processors: &'static str,
    line_break: &'static str,
    ends_in_line_break: bool,
    is_inline: bool,
    has_metrics: bool,
    telemetry: &'static str,
    durability: &'static str,
}

fn lists() -> impl Strategy<Value = Lists> {
    let exporters =
        subsequence(&EXPORTERS[..], 1..=3).prop_filter("an OTLP exporter", |it| it[0] != "debug");
    (subsequence(&PROCESSORS[..], 0..=4), exporters).prop_map(|(processors, exporters)| Lists {
        processors,
        exporters,
    })
}

fn families() -> impl Strategy<Value = Family> {
    use Style::{Block, Commented, Flow, FlowSections, Json};
    let text = (
        select(vec![Block, Commented, FlowSections, Flow, Json]),
        select(vec!["", "processors: []"]),
        select(vec!["\n", "\r\n"]),
    );
    let settings = (
        select(vec!["true", "false", "{bytes: true}", "{bytes: false}"]),
        select(vec!["false", "{directory: /data}"]),
    );

    (text, any::<[bool; 3]>(), settings).prop_map(|(text, flags, settings)| Family {
        style: text.0,
        no_processors: text.1,
        line_break: text.2,
        ends_in_line_break: flags[0],
        is_inline: flags[1],
        has_metrics: flags[2],
        telemetry: settings.0,
        durability: settings.1,
    })
}

impl Family {
    fn config(&self, lists: &Lists) -> String {
        let list = |key: &str, ids: &[&str]| match (ids, self.style) {
            ([], _) => format!("      {}\n", self.no_processors),
            (_, Style::Commented) => format!(
                "      {key}:\n        # In this order.\n        - {}\n",
                ids.join("\n        - ")
            ),
            _ => format!("      {key}: [{}]\n", ids.join(", ")),
        };
        let defined =
            String::from_iter(lists.processors.iter().map(|it| format!("  {it}: {{}}\n")));
        let section = if defined.is_empty() {
            ""
        } else {
            "processors:\n"
        };
        let metrics = match self.has_metrics {
            true => "    metrics: {receivers: [otlp], exporters: [otlp_http]}\n",
            false => "",
        };

        let block = format!(
            "receivers:\n  otlp: {{protocols: {{http: {{}}}}}} # the SDKs\n{section}{defined}exporters:\n  debug: {{}}\n  \
             otlp_http: {{endpoint: 'https://a.example'}}\n  otlp_grpc/new: {{endpoint: 'b.example:4317'}}\n\
             service:\n  pipelines:\n{metrics}    logs:\n      receivers: [otlp]\n{}{}",
            list("processors", &lists.processors),
            list("exporters", &lists.exporters),
        );
        let value = proto::yaml::parse(&block).unwrap();
        let sections = value.as_map().unwrap().iter();
        let text = match self.style {
            Style::Block | Style::Commented => block,
            Style::FlowSections => sections.map(|(key, it)| format!("{key}: {it}\n")).collect(),
            Style::Flow => format!("{value}\n"),
            Style::Json => format!("{:#}\n", write::to_json(&value)),
        };

        let text = if self.ends_in_line_break {
            &text
        } else {
            text.trim_end()
        };
        text.replace('\n', self.line_break)
    }

    fn manifest(&self, lists: &Lists) -> Manifest {
        let yaml = format!(
            "{}  durability: {}\n",
            FAMILY.replace("true", self.telemetry),
            self.durability
        );
        let config = self.config(lists);
        match self.is_inline {
            true => files(
                &yaml.replace(
                    "configFile: agent.yaml",
                    &format!("config: {}", Value::from(config)),
                ),
                "",
            ),
            false => files(&yaml, &config),
        }
    }

    /// The manifest after its team has written the role's config again, and left its add-ons alone.
    fn edited(&self, manifest: &Manifest, lists: &Lists) -> Manifest {
        if !self.is_inline {
            return files(&manifest.yaml, &self.config(lists));
        }
        let mut file = FamilyFile::open(manifest, "hosts").unwrap();
        file.set(
            &file.roles()["agent"],
            &["config"],
            self.config(lists).into(),
        )
        .unwrap();
        file.manifest()
    }
}

fn delivery(manifest: &Manifest) -> Digest {
    delivery_hash(&spec(manifest).roles[0].config)
}

fn pieces(keeps: fn(&Recipe) -> bool) -> Vec<&'static Recipe> {
    built_in().iter().filter(|it| keeps(it)).collect()
}

fn needs_other_signal(recipe: &Recipe) -> bool {
    matches!(recipe.insert.as_deref(), Some("metrics" | "traces"))
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 96,
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn a_source_and_an_edit_of_its_pipeline_give_one_delivery_in_either_order(
        family in families(),
        before in lists(),
        after in lists(),
        recipe in select(pieces(|it| it.insert.is_none())),
    ) {
        let piece = answered(recipe);
        let added_first = add(&family.manifest(&before), &piece, WEB);
        let edited_first = add(&family.manifest(&after), &piece, WEB);

        match (added_first, edited_first) {
            (Ok(added), Ok(expected)) => prop_assert_eq!(delivery(&family.edited(&added, &after)), delivery(&expected)),
            // With two OTLP exporters and no pipeline for metrics, the user has to choose.
            (Err(why), _) | (_, Err(why)) => prop_assert!(why.to_string().contains("sends no metrics yet"), "{}", why),
        }
    }

    #[test]
    fn removing_any_recipe_restores_the_delivery_whatever_came_after_it(
        family in families(),
        lists in lists(),
        recipes in subsequence(pieces(|it| it.category != "metrics" && !needs_other_signal(it)), 1..=3).prop_shuffle(),
    ) {
        let original = family.manifest(&lists);
        let with_all = |recipes: &[&Recipe]| {
            recipes.iter().fold(original.clone(), |manifest, it| add(&manifest, &answered(it), WEB).unwrap())
        };

        let mut manifest = with_all(&recipes);
        for (at, recipe) in recipes.iter().enumerate() {
            manifest = remove(&manifest, "hosts", &recipe.name).unwrap().manifest;
            prop_assert_eq!(delivery(&manifest), delivery(&with_all(&recipes[at + 1..])), "{:#?}", manifest);
        }
        prop_assert_eq!(spec(&manifest).revision_hash(), spec(&original).revision_hash());
    }
}

#[test]
fn removing_each_recipe_restores_the_files() {
    for recipe in built_in() {
        let others = if needs_other_signal(recipe) {
            OTHER_SIGNALS
        } else {
            ""
        };
        let original = files(FAMILY, &format!("{CONFIG}{others}"));
        let added = add(&original, &answered(recipe), WEB).unwrap();
        assert_ne!(delivery(&added), delivery(&original), "{}", recipe.id);
        assert_eq!(
            remove(&added, "hosts", &recipe.name).unwrap().manifest,
            original,
            "{}",
            recipe.id
        );
    }
}
