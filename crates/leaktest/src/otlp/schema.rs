//! The fields of OTLP 1.x logs, traces and metrics, by their JSON names.

pub type Fields = [(&'static str, Type)];

#[derive(Clone, Copy)]
pub enum Type {
    /// A request, or a list of requests.
    Requests,
    Message(&'static Fields),
    /// A list of messages.
    Messages(&'static Fields),
    /// A list of scalars.
    List(&'static Type),
    /// A list of keys with values, in which each key occurs once.
    Attributes,
    Text,
    Bool,
    Double,
    /// With its least and greatest value.
    Integer(i128, i128),
    /// The prefix of its names, and the rest of each name in the order of their numbers.
    Enum(&'static str, &'static str),
    /// A trace or span ID of this many bytes.
    Id(usize),
    Bytes,
}

use Type::{Attributes, Bool, Bytes, Double, Enum, Id, Integer, List, Message, Messages, Text};

const U32: Type = Integer(0, u32::MAX as i128);
const I32: Type = Integer(i32::MIN as i128, i32::MAX as i128);
const U64: Type = Integer(0, u64::MAX as i128);
const I64: Type = Integer(i64::MIN as i128, i64::MAX as i128);

const SEVERITY: Type = Enum(
    "SEVERITY_NUMBER_",
    "UNSPECIFIED TRACE TRACE2 TRACE3 TRACE4 DEBUG DEBUG2 DEBUG3 DEBUG4 INFO INFO2 INFO3 INFO4 WARN WARN2 WARN3 WARN4 \
     ERROR ERROR2 ERROR3 ERROR4 FATAL FATAL2 FATAL3 FATAL4",
);
const SPAN_KIND: Type = Enum(
    "SPAN_KIND_",
    "UNSPECIFIED INTERNAL SERVER CLIENT PRODUCER CONSUMER",
);
const STATUS_CODE: Type = Enum("STATUS_CODE_", "UNSET OK ERROR");
const TEMPORALITY: Type = Enum("AGGREGATION_TEMPORALITY_", "UNSPECIFIED DELTA CUMULATIVE");

pub const METRIC_TYPES: [&str; 5] = [
    "gauge",
    "sum",
    "histogram",
    "exponentialHistogram",
    "summary",
];

/// A message has at most one field of each group.
pub const ALTERNATIVES: [&[&str]; 3] = [
    &METRIC_TYPES,
    &["asDouble", "asInt"],
    &[
        "stringValue",
        "boolValue",
        "intValue",
        "doubleValue",
        "arrayValue",
        "kvlistValue",
        "bytesValue",
    ],
];

pub static REQUEST: &Fields = &[
    (
        "resourceLogs",
        Messages(&[RESOURCE, SCHEMA_URL, ("scopeLogs", Messages(SCOPE_LOGS))]),
    ),
    (
        "resourceSpans",
        Messages(&[RESOURCE, SCHEMA_URL, ("scopeSpans", Messages(SCOPE_SPANS))]),
    ),
    (
        "resourceMetrics",
        Messages(&[
            RESOURCE,
            SCHEMA_URL,
            ("scopeMetrics", Messages(SCOPE_METRICS)),
        ]),
    ),
];

pub static KEY_VALUE: &Fields = &[("key", Text), ("value", Message(&ANY_VALUE))];

static ANY_VALUE: [(&str, Type); 7] = [
    ("stringValue", Text),
    ("boolValue", Bool),
    ("intValue", I64),
    ("doubleValue", Double),
    ("arrayValue", Message(&ARRAY)),
    ("kvlistValue", Message(&[("values", Attributes)])),
    ("bytesValue", Bytes),
];
static ARRAY: [(&str, Type); 1] = [("values", Messages(&ANY_VALUE))];

type Field = (&'static str, Type);

const NAME: Field = ("name", Text);
const SCHEMA_URL: Field = ("schemaUrl", Text);
const ATTRIBUTES: Field = ("attributes", Attributes);
const DROPPED: Field = ("droppedAttributesCount", U32);
const START: Field = ("startTimeUnixNano", U64);
const TIME: Field = ("timeUnixNano", U64);
const TRACE_ID: Field = ("traceId", Id(16));
const SPAN_ID: Field = ("spanId", Id(8));
const TRACE_STATE: Field = ("traceState", Text);
const FLAGS: Field = ("flags", U32);

const RESOURCE: Field = (
    "resource",
    Message(&[ATTRIBUTES, DROPPED, ("entityRefs", Messages(ENTITY))]),
);
const ENTITY: &Fields = &[
    SCHEMA_URL,
    ("type", Text),
    ("idKeys", List(&Text)),
    ("descriptionKeys", List(&Text)),
];
const SCOPE: Field = (
    "scope",
    Message(&[NAME, ("version", Text), ATTRIBUTES, DROPPED]),
);

static SCOPE_LOGS: &Fields = &[SCOPE, SCHEMA_URL, ("logRecords", Messages(LOG))];
static LOG: &Fields = &[
    TIME,
    ("observedTimeUnixNano", U64),
    ("severityNumber", SEVERITY),
    ("severityText", Text),
    ("body", Message(&ANY_VALUE)),
    ("eventName", Text),
    ATTRIBUTES,
    DROPPED,
    FLAGS,
    TRACE_ID,
    SPAN_ID,
];

const SCOPE_SPANS: &Fields = &[SCOPE, SCHEMA_URL, ("spans", Messages(SPAN))];
const SPAN: &Fields = &[
    TRACE_ID,
    SPAN_ID,
    TRACE_STATE,
    ("parentSpanId", Id(8)),
    FLAGS,
    NAME,
    ("kind", SPAN_KIND),
    START,
    ("endTimeUnixNano", U64),
    ATTRIBUTES,
    DROPPED,
    ("events", Messages(&[TIME, NAME, ATTRIBUTES, DROPPED])),
    ("droppedEventsCount", U32),
    (
        "links",
        Messages(&[TRACE_ID, SPAN_ID, TRACE_STATE, ATTRIBUTES, DROPPED, FLAGS]),
    ),
    ("droppedLinksCount", U32),
    (
        "status",
        Message(&[("message", Text), ("code", STATUS_CODE)]),
    ),
];

const SCOPE_METRICS: &Fields = &[SCOPE, SCHEMA_URL, ("metrics", Messages(METRIC))];
const METRIC: &Fields = &[
    NAME,
    ("description", Text),
    ("unit", Text),
    ("metadata", Attributes),
    ("gauge", Message(&[NUMBER_POINTS])),
    (
        "sum",
        Message(&[NUMBER_POINTS, AGGREGATION, ("isMonotonic", Bool)]),
    ),
    (
        "histogram",
        Message(&[("dataPoints", Messages(HISTOGRAM_POINT)), AGGREGATION]),
    ),
    (
        "exponentialHistogram",
        Message(&[("dataPoints", Messages(EXPONENTIAL_POINT)), AGGREGATION]),
    ),
    (
        "summary",
        Message(&[("dataPoints", Messages(SUMMARY_POINT))]),
    ),
];

const AGGREGATION: Field = ("aggregationTemporality", TEMPORALITY);
const AS_DOUBLE: Field = ("asDouble", Double);
const AS_INT: Field = ("asInt", I64);
const COUNT: Field = ("count", U64);
const SUM: Field = ("sum", Double);
const MIN: Field = ("min", Double);
const MAX: Field = ("max", Double);
const BUCKET_COUNTS: Field = ("bucketCounts", List(&U64));
const BUCKETS: Type = Message(&[("offset", I32), BUCKET_COUNTS]);
const EXEMPLARS: Field = (
    "exemplars",
    Messages(&[
        ("filteredAttributes", Attributes),
        TIME,
        AS_DOUBLE,
        AS_INT,
        SPAN_ID,
        TRACE_ID,
    ]),
);
const NUMBER_POINTS: Field = (
    "dataPoints",
    Messages(&[ATTRIBUTES, START, TIME, AS_DOUBLE, AS_INT, EXEMPLARS, FLAGS]),
);
const HISTOGRAM_POINT: &Fields = &[
    ATTRIBUTES,
    START,
    TIME,
    COUNT,
    SUM,
    MIN,
    MAX,
    EXEMPLARS,
    FLAGS,
    BUCKET_COUNTS,
    ("explicitBounds", List(&Double)),
];
const EXPONENTIAL_POINT: &Fields = &[
    ATTRIBUTES,
    START,
    TIME,
    COUNT,
    SUM,
    MIN,
    MAX,
    EXEMPLARS,
    FLAGS,
    ("scale", I32),
    ("zeroCount", U64),
    ("zeroThreshold", Double),
    ("positive", BUCKETS),
    ("negative", BUCKETS),
];
const SUMMARY_POINT: &Fields = &[
    ATTRIBUTES,
    START,
    TIME,
    COUNT,
    SUM,
    FLAGS,
    (
        "quantileValues",
        Messages(&[("quantile", Double), ("value", Double)]),
    ),
];
