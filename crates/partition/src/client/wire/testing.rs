//! Describes the wire format of a query by running its `Deserialize` code, so that a test can freeze it.
//!
//! The description has one line for each value that a query or its reply can hold, such as
//! `get_row.reply?.error string`. A path is made of `.field`, `.0`, `::Variant`, `?` for an option, `[]` for an
//! element, and `{key}` or `{value}` for a map entry. Rust's type names are not sent, so they do not appear.

use std::any::type_name;
use std::cell::RefCell;
use std::collections::BTreeSet;

use serde::de::value::{Error, MapDeserializer, SeqDeserializer};
use serde::de::{
    DeserializeOwned, DeserializeSeed, Deserializer, EnumAccess, Error as _, IntoDeserializer,
    VariantAccess, Visitor,
};

use crate::client::Query;

/// Valid as a uid, which has 16 bytes, and as any protobuf message, which skips the unknown field 1000.
const SAMPLE_BYTES: &[u8; 16] = b"\xc2\x3e\x0d0123456789abc";

/// The wire format of one query and its reply.
#[derive(Default)]
pub struct Schema {
    /// `PATH TYPE` for each value, and `PATH optional` for each field that a sender may omit.
    pub lines: BTreeSet<String>,
    /// The paths of struct fields and tuple elements.
    pub fields: BTreeSet<String>,
    variants: BTreeSet<String>,
}

pub(super) fn schema<Q: Query>() -> Schema {
    let schema = RefCell::default();
    explore::<Q>(&format!("{}.query", Q::NAME), &schema);
    explore::<Q::Reply>(&format!("{}.reply", Q::NAME), &schema);
    schema.into_inner()
}

/// One decode sees one variant of each enum, so this decodes again for every variant, and then without every field.
fn explore<T: DeserializeOwned>(root: &str, schema: &RefCell<Schema>) {
    let decode = |target: &str, omit_target| {
        T::deserialize(Tracer {
            path: root.to_owned(),
            enclosing: vec![],
            recursing: false,
            target,
            omit_target,
            schema,
        })
    };
    let mut visited = BTreeSet::new();
    let mut next = Some(root.to_owned());
    while let Some(target) = next {
        if let Err(error) = decode(&target, false) {
            panic!("cannot trace {target}: {error}");
        }
        visited.insert(target);
        next = schema
            .borrow()
            .variants
            .difference(&visited)
            .next()
            .cloned();
    }
    let fields = schema.borrow().fields.clone();
    for field in fields.iter().filter(|field| is_within(field, root)) {
        if decode(field, true).is_ok() {
            let line = format!("{field} optional");
            schema.borrow_mut().lines.insert(line);
        }
    }
}

/// Whether `path` is `ancestor` or leads through it.
pub fn is_within(path: &str, ancestor: &str) -> bool {
    path.strip_prefix(ancestor)
        .is_some_and(|rest| !rest.starts_with(|c: char| c.is_alphanumeric() || c == '_'))
}

/// Supplies a sample of whatever a type asks for, and records the request.
#[derive(Clone)]
struct Tracer<'a> {
    path: String,
    /// The Rust types that contain this value.
    enclosing: Vec<&'static str>,
    /// Inside a type that contains itself. Nothing is recorded, and collections are empty so that decoding ends.
    recursing: bool,
    /// Each enum on this path takes the variant that leads along it.
    target: &'a str,
    omit_target: bool,
    schema: &'a RefCell<Schema>,
}

impl Tracer<'_> {
    fn child(&self, step: &str) -> Self {
        Tracer {
            path: format!("{}{step}", self.path),
            ..self.clone()
        }
    }

    fn record(&self, kind: &str) {
        if !self.recursing {
            let line = format!("{} {kind}", self.path);
            self.schema.borrow_mut().lines.insert(line);
        }
    }

    fn enter<T>(mut self) -> Self {
        if self.enclosing.contains(&type_name::<T>()) {
            self.record("recursive");
            self.recursing = true;
        }
        self.enclosing.push(type_name::<T>());
        self
    }

    fn field(&self, name: &str) -> Option<Self> {
        let field = self.child(&format!(".{name}"));
        // Omitting a tuple's element moves the next one into its place, which gives paths that no message has.
        if !self.recursing && !self.omit_target {
            self.schema.borrow_mut().fields.insert(field.path.clone());
        }
        (!self.omit_target || field.path != self.target).then_some(field)
    }

    fn element(&self, step: &str) -> Option<Self> {
        (!self.recursing).then(|| self.child(step))
    }
}

macro_rules! scalars {
    ($($method:ident: $visit:ident($($sample:expr)?) $kind:literal,)*) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
            self.record($kind);
            visitor.$visit($($sample)?)
        }
    )*};
}

impl<'de> Deserializer<'de> for Tracer<'_> {
    type Error = Error;

    scalars! {
        deserialize_unit: visit_unit() "unit",
        deserialize_bool: visit_bool(true) "bool",
        deserialize_u8: visit_u8(1) "u8",
        deserialize_u16: visit_u16(1) "u16",
        deserialize_u32: visit_u32(1) "u32",
        deserialize_u64: visit_u64(1) "u64",
        deserialize_u128: visit_u128(1) "u128",
        deserialize_i32: visit_i32(1) "i32",
        deserialize_i64: visit_i64(1) "i64",
        deserialize_f32: visit_f32(1.0) "f32",
        deserialize_f64: visit_f64(1.0) "f64",
        deserialize_string: visit_str("a") "string",
        deserialize_str: visit_str("a") "string",
        deserialize_byte_buf: visit_bytes(SAMPLE_BYTES) "bytes",
        deserialize_bytes: visit_bytes(SAMPLE_BYTES) "bytes",
    }

    serde::forward_to_deserialize_any! { i8 i16 char identifier ignored_any }

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Error> {
        let path = self.path;
        Err(Error::custom(format!(
            "{path} has an unsupported type: add it to the tracer"
        )))
    }

    fn is_human_readable(&self) -> bool {
        false
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.element("?") {
            Some(value) => visitor.visit_some(value),
            None => visitor.visit_none(),
        }
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        // Two elements, because `state::wire` sends a pair as a sequence.
        let elements: Vec<Self> = (0..2).filter_map(|_| self.element("[]")).collect();
        visitor.visit_seq(SeqDeserializer::new(elements.into_iter()))
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let entry = self.element("{key}").zip(self.element("{value}"));
        visitor.visit_map(MapDeserializer::new(entry.into_iter()))
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, len: usize, visitor: V) -> Result<V::Value, Error> {
        let elements: Vec<Self> = match type_name::<V::Value>().starts_with('[') {
            true => vec![self.child(&format!("[{len}]")); len],
            false => (0..len)
                .filter_map(|i| self.field(&i.to_string()))
                .collect(),
        };
        visitor.visit_seq(SeqDeserializer::new(elements.into_iter()))
    }

    fn deserialize_unit_struct<V: Visitor<'de>>(
        self,
        _: &str,
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.record("unit struct");
        visitor.visit_unit()
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _: &str,
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        _: &str,
        len: usize,
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.deserialize_tuple(len, visitor)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.enter::<V::Value>().struct_variant(fields, visitor)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        let this = self.enter::<V::Value>();
        let path = |name: &&str| format!("{}::{name}", this.path);
        if !this.recursing {
            this.schema
                .borrow_mut()
                .variants
                .extend(variants.iter().map(path));
        }
        let on_target = variants
            .iter()
            .find(|name| is_within(this.target, &path(name)));
        let name = on_target.unwrap_or(&variants[0]);
        visitor.visit_enum(Variant(name, this.child(&format!("::{name}"))))
    }
}

impl IntoDeserializer<'_> for Tracer<'_> {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

struct Variant<'a>(&'static str, Tracer<'a>);

impl<'de, 'a> EnumAccess<'de> for Variant<'a> {
    type Error = Error;
    type Variant = Tracer<'a>;

    fn variant_seed<S: DeserializeSeed<'de>>(
        self,
        seed: S,
    ) -> Result<(S::Value, Tracer<'a>), Error> {
        let name = IntoDeserializer::<Error>::into_deserializer(self.0);
        Ok((seed.deserialize(name)?, self.1))
    }
}

impl<'de> VariantAccess<'de> for Tracer<'_> {
    type Error = Error;

    fn unit_variant(self) -> Result<(), Error> {
        self.record("variant");
        Ok(())
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, Error> {
        seed.deserialize(self)
    }

    fn tuple_variant<V: Visitor<'de>>(self, len: usize, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_tuple(len, visitor)
    }

    fn struct_variant<V: Visitor<'de>>(
        self,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        let entries: Vec<_> = fields
            .iter()
            .filter_map(|name| Some((*name, self.field(name)?)))
            .collect();
        visitor.visit_map(MapDeserializer::new(entries.into_iter()))
    }
}
