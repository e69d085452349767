//! Describes the JSON form of the public API in OpenAPI 3.0, from the descriptors that also transcode its calls.

use std::sync::LazyLock;

use prost_reflect::{
    EnumDescriptor, FieldDescriptor, FileDescriptor, Kind, MessageDescriptor, MethodDescriptor,
};
use serde_json::{Map, Value, json};

use crate::json::{DESCRIPTORS, JSON, JSON_LINES};

pub const PATH: &str = "/openapi.json";
const PACKAGE: &str = "muster.v1";
/// The schema of `google.rpc.Status`.
const STATUS: &str = "RpcStatus";

static DOCUMENT: LazyLock<String> = LazyLock::new(|| format!("{:#}\n", document()));

/// Serves the document at [`PATH`].
pub fn router() -> axum::Router {
    let respond = async || ([(http::header::CONTENT_TYPE, JSON)], DOCUMENT.as_str());
    axum::Router::new().route(PATH, axum::routing::get(respond))
}

fn document() -> Value {
    let mut paths = Map::new();
    for service in DESCRIPTORS
        .services()
        .filter(|it| it.package_name() == PACKAGE)
    {
        for method in service.methods() {
            paths.insert(
                format!("/{}/{}", service.full_name(), method.name()),
                json!({"post": operation(&method)}),
            );
        }
    }
    let messages = DESCRIPTORS
        .all_messages()
        .filter(|it| it.package_name() == PACKAGE && !it.is_map_entry());
    let enums = DESCRIPTORS
        .all_enums()
        .filter(|it| it.package_name() == PACKAGE);
    let mut schemas = Map::from_iter([(STATUS.to_owned(), status_schema())]);
    schemas.extend(messages.map(|it| (schema_name(it.full_name()), message_schema(&it))));
    schemas.extend(enums.map(|it| (schema_name(it.full_name()), enum_schema(&it))));
    json!({
        "openapi": "3.0.3",
        "info": {"title": "Muster", "version": env!("CARGO_PKG_VERSION")},
        "security": [{"token": []}],
        "paths": paths,
        "components": {"schemas": schemas, "securitySchemes": {"token": {"type": "http", "scheme": "bearer"}}},
    })
}

fn operation(method: &MethodDescriptor) -> Value {
    let content = |name: &str| json!({JSON: {"schema": reference(name)}});
    let output = method.output();
    let success = if method.is_server_streaming() {
        let line = json!({"type": "object", "properties": {"result": reference(output.full_name()), "error": reference(STATUS)}});
        json!({"description": "A stream, with one object on each line.", "content": {JSON_LINES: {"schema": line}}})
    } else {
        json!({"description": "Success.", "content": content(output.full_name())})
    };
    json!({
        "operationId": method.name(),
        "tags": [method.parent_service().name()],
        "description": comment(&method.parent_file(), method.path()),
        "requestBody": {"required": true, "content": content(method.input().full_name())},
        "responses": {"200": success, "default": {"description": "An error.", "content": content(STATUS)}},
    })
}

fn status_schema() -> Value {
    json!({"type": "object", "properties": {
        "code": {"type": "integer", "format": "int32"},
        "message": {"type": "string"},
        "details": {"type": "array", "items": {"type": "object", "additionalProperties": true}},
    }})
}

fn message_schema(message: &MessageDescriptor) -> Value {
    let properties: Map<_, _> = message
        .fields()
        .map(|it| (it.json_name().to_owned(), field_schema(&it)))
        .collect();
    json!({"type": "object", "description": comment(&message.parent_file(), message.path()), "properties": properties})
}

fn enum_schema(descriptor: &EnumDescriptor) -> Value {
    let names: Value = descriptor.values().map(|it| it.name().to_owned()).collect();
    json!({"type": "string", "description": comment(&descriptor.parent_file(), descriptor.path()), "enum": names})
}

fn field_schema(field: &FieldDescriptor) -> Value {
    let mut schema = match field.kind() {
        Kind::Message(entry) if field.is_map() => {
            json!({"type": "object", "additionalProperties": type_schema(&entry.map_entry_value_field().kind())})
        }
        kind if field.is_list() => json!({"type": "array", "items": type_schema(&kind)}),
        // Keys beside a `$ref` would be ignored.
        kind @ (Kind::Message(_) | Kind::Enum(_)) => json!({"allOf": [type_schema(&kind)]}),
        kind => type_schema(&kind),
    };
    let description = comment(&field.parent_file(), field.path());
    if !description.is_empty() {
        schema["description"] = description.into();
    }
    if field
        .field_descriptor_proto()
        .options
        .as_ref()
        .is_some_and(|it| it.deprecated())
    {
        schema["deprecated"] = true.into();
    }
    schema
}

/// The proto3 JSON mapping, in which 64-bit integers are strings.
fn type_schema(kind: &Kind) -> Value {
    let (name, format) = match kind {
        Kind::Message(it) => return reference(it.full_name()),
        Kind::Enum(it) => return reference(it.full_name()),
        Kind::Bool => return json!({"type": "boolean"}),
        Kind::String => return json!({"type": "string"}),
        Kind::Bytes => ("string", "byte"),
        Kind::Float | Kind::Double => ("number", "double"),
        Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => ("integer", "int32"),
        Kind::Uint32 | Kind::Fixed32 => ("integer", "int64"),
        Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 => ("string", "int64"),
        Kind::Uint64 | Kind::Fixed64 => ("string", "uint64"),
    };
    json!({"type": name, "format": format})
}

fn reference(full_name: &str) -> Value {
    json!({"$ref": format!("#/components/schemas/{}", schema_name(full_name))})
}

/// `muster.v1.ApplyResponse.Result` becomes `ApplyResponse_Result`.
fn schema_name(full_name: &str) -> String {
    full_name
        .trim_start_matches(PACKAGE)
        .trim_start_matches('.')
        .replace('.', "_")
}

/// The comments above and beside a declaration, on one line.
fn comment(file: &FileDescriptor, path: &[i32]) -> String {
    let locations = file
        .file_descriptor_proto()
        .source_code_info
        .iter()
        .flat_map(|it| &it.location);
    let comments = locations
        .filter(|it| it.path == path)
        .flat_map(|it| [it.leading_comments(), it.trailing_comments()]);
    Vec::from_iter(comments.flat_map(str::split_whitespace)).join(" ")
}
