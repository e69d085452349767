use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use otelconfig::judge::consistency::content;
use otelconfig::read::search::{AGENT_SPECIFIC, Topology};
use prost::Message;
use proto::yaml::parse;

use super::*;
use crate::partition::body::{VALUES_MAX, anonymous, kept_by, open, restore};

/// A partition that commits each report at once.
#[derive(Default)]
struct Store {
    cache: BodyCache,
    bodies: RefCell<BTreeMap<Vec<u8>, String>>,
    delivered: Option<String>,
    mask: Mask,
    values_max: Option<usize>,
}

struct Stored {
    body: String,
    values: Vec<String>,
    key: Option<Digest>,
    was_parsed: bool,
}

impl Stored {
    fn text(&self) -> String {
        restore(self.body.clone(), &self.values)
    }

    fn searchable(&self) -> Value {
        let values = vec![AGENT_SPECIFIC.to_owned(); self.values.len()];
        parse(&restore(self.body.clone(), &values)).unwrap()
    }
}

fn fully_parsed(text: &str, mask: &Mask) -> String {
    without_secrets(text, mask, &mut ReportReader::default())
        .unwrap()
        .0
}

fn uid(agent: u64) -> Uid {
    Uid::from_wire(&(u128::from(agent) + 1).to_be_bytes()).unwrap()
}

impl Store {
    fn delivering(config: &str) -> Self {
        Store {
            delivered: Some(config.to_owned()),
            ..Store::default()
        }
    }

    fn read(&self, agent: u64, text: &str) -> Effective {
        self.read_with(agent, text, &mut ReportReader::default())
    }

    fn read_with(&self, agent: u64, text: &str, reader: &mut ReportReader) -> Effective {
        let ([ppid, endpoint], own) = (own_texts::supervisor_texts(text.as_bytes()), uid(agent));
        let delivery = self.delivered.as_ref().map(|_| store::Delivery {
            hash: vec![1],
            ..store::Delivery::default()
        });
        let reporter = Reporter {
            uid: own,
            own: &["x", &own.to_string(), ppid, endpoint],
            mask: &self.mask,
            delivery: delivery.as_ref(),
            delivered: &|| parse(self.delivered.as_ref()?).ok().map(Arc::new),
            values_max: self.values_max.unwrap_or(VALUES_MAX),
        };
        effective_file("", text.as_bytes(), &reporter, &self.cache, reader)
    }

    fn report(&self, agent: u64, text: &str) -> Stored {
        let effective = self.read(agent, text);
        let key = effective.cache_entry.as_ref().map(|(key, _)| *key);
        let was_parsed = key.is_none_or(|key| self.cache.redacted(&key).is_none());
        let (writes, bodies) = (effective.write.as_slice(), &mut *self.bodies.borrow_mut());
        for write in writes {
            let body = open(&store::Body::decode(write.value.as_slice()).unwrap()).unwrap();
            bodies.insert(write.key.clone(), String::from_utf8(body).unwrap());
        }
        self.cache
            .stored(kept_by(writes), effective.cache_entry.as_slice());
        Stored {
            body: bodies[&effective.file.body].clone(),
            values: effective.file.substitutions,
            key,
            was_parsed,
        }
    }
}

const DELIVERED: &str = "
receivers:
  otlp: {protocols: {grpc: {endpoint: '${env:IP}:4317'}}}
processors:
  resource: {attributes: [{key: node, value: '${env:NODE}'}, {key: site, value: eu-1}]}
exporters:
  otlp: {endpoint: '${env:BACKEND}:4317', password: first-pass}
service: {pipelines: {logs: {receivers: [otlp], processors: [resource], exporters: [otlp]}}}
";

/// What a collector reports for [`DELIVERED`].
fn pod(number: u64) -> String {
    let address = format!("10.0.{}.{}", number / 200, number % 200);
    let (uid, port) = (uid(number), 40_000 + number);
    let reported = DELIVERED
        .replace("${env:IP}", &address)
        .replace("'${env:NODE}'", &format!("node-{number}"))
        .replace("${env:BACKEND}", "otlp.example.com");
    format!(
        "{reported}extensions:\n  opamp:\n    instance_uid: {uid}\n    ppid: {port}\n    \
         endpoint: ws://127.0.0.1:{port}/v1/opamp\n"
    )
}

#[test]
fn pods_with_their_own_values_share_a_body_and_get_them_back() {
    let ipv6 = |number| {
        pod(number).replace(
            &format!("10.0.0.{number}:"),
            &format!("[fd00::{number:x}]:"),
        )
    };
    for store in [Store::default(), Store::delivering(DELIVERED)] {
        for text in [&pod as &dyn Fn(u64) -> String, &ipv6] {
            let mut parsed = 0;
            for number in 1..150 {
                let stored = store.report(number, &text(number));
                assert_eq!(stored.text(), fully_parsed(&text(number), &store.mask));
                parse(&anonymous(stored.body)).unwrap();
                parsed += usize::from(stored.was_parsed);
            }
            assert!(parsed <= 2, "{parsed}");
        }
    }
}

#[test]
fn agents_that_differ_only_in_their_own_texts_share_the_first_body() {
    let config = |number: u64| {
        let (uid, port) = (uid(number), 40_000 + number);
        format!("opamp: {{uid: {uid}, ppid: {number}, endpoint: 'ws://127.0.0.1:{port}/v1/opamp'}}")
    };
    let store = Store::default();
    let [first, second] = [812, 9017].map(|it| store.report(it, &config(it)));
    assert_eq!((&first.body, second.was_parsed), (&second.body, false));
    assert_eq!(second.text(), fully_parsed(&config(9017), &store.mask));
    parse(&anonymous(second.body)).unwrap();
}

#[test]
fn another_partition_uses_the_template_and_stores_the_body_itself() {
    let one = Store::delivering(DELIVERED);
    one.report(1, &pod(1));
    let second = one.report(2, &pod(2));
    let other = Store {
        cache: BodyCache::sharing(one.cache.learned.clone()),
        ..Store::delivering(DELIVERED)
    };
    let third = other.report(3, &pod(3));
    assert_eq!(third.body, second.body);
    assert_eq!(third.text(), fully_parsed(&pod(3), &other.mask));
}

#[test]
fn a_body_that_was_not_stored_is_written_again() {
    let store = Store::default();
    let first = store.read(1, "receivers: {}");
    store.cache.stored([], first.cache_entry.as_slice());
    assert!(store.read(1, "receivers: {}").write.is_some());
}

#[test]
fn an_oversized_body_is_dropped() {
    let dropped = Store::default().read(1, &"a".repeat(KEPT_BYTES_MAX + 1));
    assert_eq!(
        (&*dropped.file.dropped, dropped.write),
        ("too large to keep", None)
    );
}

#[test]
fn a_secret_in_a_hole_is_not_kept() {
    let store = Store {
        mask: Mask::of_literals(&parse("{password: from-a-variable}").unwrap()),
        ..Store::delivering(DELIVERED)
    };
    let secrets = ["AKIAIOSFODNN7EXAMPLE", "from-a-variable", "first-pass"];
    for number in 1..20 {
        let node = secrets
            .get(number as usize % 5)
            .filter(|it| **it != "first-pass");
        let text = pod(number).replace("first-pass", &format!("first-pass{number}"));
        let text = text.replace(&format!("node-{number}"), node.unwrap_or(&"node-a"));
        let stored = store.report(number, &text);
        let kept = stored.body + &stored.values.concat();
        assert!(!secrets.iter().any(|it| kept.contains(it)), "{kept}");
    }
}

#[test]
fn older_nodes_get_no_more_values_than_they_can_read() {
    let store = Store {
        values_max: Some(2),
        ..Store::default()
    };
    store.report(1, &pod(1));
    let stored = store.report(2, &pod(2));
    assert_eq!(stored.values.len(), 2);
    assert_eq!(stored.text(), fully_parsed(&pod(2), &store.mask));
}

#[test]
fn agents_with_ever_new_shapes_neither_evict_a_proven_template_nor_exceed_the_bound() {
    let store = Store::default();
    for number in 1..5 {
        store.report(number, &pod(number));
    }
    // Templates are kept compressed, and digests hardly compress.
    let digests = (0..7_800_u32).map(|it| Digest::of("padding", &[&it.to_be_bytes()]).to_hex());
    let padding = format!("# {}\n", String::from_iter(digests));
    for round in 0..400 {
        // One agent and many, with the pods' number of lines and with others.
        let agent = if round % 2 == 0 { 1000 } else { 1000 + round };
        let lines = if round % 4 < 2 {
            String::new()
        } else {
            padding.clone() + &"\n".repeat(round as usize)
        };
        store.read(
            agent,
            &(pod(7).replace("grpc", &format!("key{round}")) + &lines),
        );
        for shard in &store.cache.learned.shards {
            assert!(shard.lock().bytes() <= templates::BYTES_MAX);
        }
    }
    assert!(!store.report(9, &pod(9)).was_parsed);
}

/// The places where `@` stands for a drawn text.
const PLACES: &str = r#"
receivers:
  otlp:
    endpoint: @:4317 # @
    quoted: "@"
    single: 'a @'
    joined: @.@
    anchored: &shared @
    again: *shared
    text: |
      first @
      second
    targets: [@, b]
    arguments: [--password, @]
    "url": https://user:@@host/@?token=@
    headers: [{name: @, value: @}, {name: authorization, value: Bearer @}]
    api_key: @
    signing_key: @
    @: key
processors:
  redaction: {blocked_values: [@]}
  resource: {attributes: [{key: site, value: @}, {key: node, value: @}]}
exporters:
  otlp: {endpoint: @, password: @, hostname: @}
  awsemf: {region: @}
service:
  pipelines: {logs: {receivers: [otlp], processors: [@], exporters: [otlp, awsemf]}}
  telemetry: {resource: {host: @}}
"#;

const DRAWN: [&str; 36] = [
    "10.1.2.3",
    "10.1.2.4",
    "0.0.0.0",
    "fd00::1",
    "fd00::2:a",
    "node-7",
    "node-8",
    "eu-west-1",
    "us-east-1",
    "web",
    "123",
    "456",
    "007",
    "0x1f",
    "1e3",
    "1.5",
    "1_0",
    "true",
    "null",
    "NaN",
    "inf",
    "5s",
    "mysql",
    "password",
    "AKIAIOSFODNN7EXAMPLE",
    "9f8e7d6c5b4a39281706f5e4d3c2b1a0",
    "from-a-variable",
    "a\"b",
    "a'b",
    "a: b",
    "a\n    b: c",
    "a #b",
    "-p",
    "",
    "{{muster:0}}",
    "é",
];

#[test]
fn templates_agree_with_the_full_parse() {
    let mut state = 1_u64;
    let mut draw = |below: usize| {
        state = state
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        (state >> 33) as usize % below
    };
    let places = PLACES.replace("@@", "@\u{1}");
    let pieces: Vec<&str> = places.split('@').collect();
    let fill = |words: &[&str]| {
        let filled = pieces.iter().zip(words.iter().chain(&[""]));
        let text: String = filled.flat_map(|(piece, word)| [*piece, word]).collect();
        text.replace('\u{1}', "@")
    };
    let (mut unparsed, mut with_values) = (0, 0);
    for _ in 0..150 {
        let usual: Vec<&str> = (1..pieces.len()).map(|_| DRAWN[5 + draw(5)]).collect();
        let varying: BTreeSet<usize> = (0..=draw(3)).map(|_| draw(usual.len())).collect();
        let mut sent = usual.clone();
        varying
            .iter()
            .filter(|_| draw(2) == 0)
            .for_each(|at| sent[*at] = "REFERENCE");
        let delivered = with_references(parse(&fill(&sent)).unwrap());
        let store = Store {
            mask: Mask::of_literals(&parse("{password: from-a-variable}").unwrap()),
            delivered: Some(proto::yaml::to_yaml(&delivered)).filter(|_| draw(4) > 0),
            ..Store::default()
        };
        let mut compared = BTreeMap::new();
        for agent in 0..25 {
            let mut words = usual.clone();
            let choices = if agent < 4 { 9 } else { DRAWN.len() };
            varying
                .iter()
                .for_each(|at| words[*at] = DRAWN[draw(choices)]);
            let text = fill(&words);
            let (stored, full) = (store.report(agent, &text), fully_parsed(&text, &store.mask));
            assert_eq!(stored.text(), full, "{text}");
            unparsed += usize::from(!stored.was_parsed && !stored.values.is_empty());
            with_values += usize::from(!stored.values.is_empty());
            let (Ok(reported), Some(key)) = (parse(&text), stored.key) else {
                continue;
            };
            let topology = |config: &Value| format!("{:?}", Topology::of(config));
            assert_eq!(
                topology(&stored.searchable()),
                topology(&parse(&full).unwrap()),
                "{text}"
            );
            if store.delivered.is_some() {
                let drift = content(&delivered, &reported, &[]);
                let found = (drift.consistency(), drift.additions().next().is_some());
                assert_eq!(*compared.entry(key).or_insert(found), found, "{text}");
            }
        }
    }
    assert!(
        unparsed > 200 && with_values > unparsed,
        "{unparsed} of {with_values}"
    );
}

/// A reference needs quotes in some places, so it is put in after parsing.
fn with_references(value: Value) -> Value {
    match value {
        Value::String(text) => text.replace("REFERENCE", "${env:X}").into(),
        Value::List(list) => Value::List(list.into_iter().map(with_references).collect()),
        Value::Map(map) => Value::Map(
            map.into_iter()
                .map(|(key, it)| (key, with_references(it)))
                .collect(),
        ),
        other => other,
    }
}

#[test]
fn a_value_that_many_agents_may_have_and_a_destination_stay_in_the_body() {
    let store = Store::default();
    for number in 1..6 {
        let (zone, own) = (format!("zone-{number}"), uid(number).to_string());
        let text = pod(number)
            .replace("eu-1", &zone)
            .replace("otlp.example.com", &own);
        let body = store.report(number, &text).body;
        assert!(body.contains(&zone), "{body}");
        assert!(
            number == 1 || body.contains(&own) && !body.contains("node-"),
            "{body}"
        );
    }
}

#[test]
fn a_file_that_expands_too_far_is_dropped() {
    let keys =
        |count| String::from_iter((0..count).map(|n| format!("k{n}{}: 1\n", "::a".repeat(55))));
    let store = Store::default();
    let dropped = store.read(1, &keys(5_000));
    assert_eq!((&*dropped.file.dropped, dropped.write), (TOO_LARGE, None));

    // Each weighs about 10 MB, which counts even if the text is cached.
    store.report(1, &keys(100));
    let mut reader = ReportReader::default();
    let dropped = [(); 4].map(|()| store.read_with(1, &keys(100), &mut reader).file.dropped);
    assert_eq!(dropped, ["", "", "", TOO_LARGE]);
}
