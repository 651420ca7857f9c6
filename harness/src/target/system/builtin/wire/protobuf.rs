//! Converts between JSON and protobuf messages, so that gRPC needs no notation of its own.
//!
//! This differs from protobuf's canonical JSON where that would surprise the author of a template:
//! a `bytes` field is plain text, every integer may be a number or a string, and a response has its
//! fields with default values too, under their names in the `.proto` file.

use super::super::response::text_of;
use prost_reflect::{
    DynamicMessage, FieldDescriptor, Kind, MapKey, MessageDescriptor, ReflectMessage as _, Value,
};
use serde_json::Value as Json;

/// Returns the message of type `descriptor` that the object `json` describes.
///
/// # Errors
/// If a field does not exist or has another type.
pub(super) fn to_message(
    descriptor: &MessageDescriptor,
    json: &Json,
) -> Result<DynamicMessage, String> {
    let type_name = descriptor.name();
    let Json::Object(fields) = json else {
        return Err(format!("expected the fields of {type_name}, got {json}"));
    };

    let mut message = DynamicMessage::new(descriptor.clone());
    for (name, json) in fields.iter().filter(|(_, json)| !json.is_null()) {
        let field = descriptor.get_field_by_name(name);
        let Some(field) = field.or_else(|| descriptor.get_field_by_json_name(name)) else {
            let known = Vec::from_iter(descriptor.fields().map(|field| field.name().to_owned()));
            return Err(format!(
                "{type_name} has no field `{name}`; its fields are: {}",
                known.join(", ")
            ));
        };
        let value = to_field(&field, json).map_err(|error| format!("field `{name}`: {error}"))?;
        let set = message.try_set_field(&field, value);
        set.map_err(|error| error.to_string())?;
    }
    Ok(message)
}

fn to_field(field: &FieldDescriptor, json: &Json) -> Result<Value, String> {
    let kind = field.kind();
    match (json, kind.as_message()) {
        (Json::Object(entries), Some(entry_type)) if field.is_map() => {
            let entry = |(key, json): (&String, &Json)| {
                let key = to_value(
                    &entry_type.map_entry_key_field().kind(),
                    &key.as_str().into(),
                )?;
                let key = key.into_map_key().ok_or("the map has an invalid key")?;
                let value = to_value(&entry_type.map_entry_value_field().kind(), json)?;
                Ok((key, value))
            };
            let entries: Result<_, String> = entries.iter().map(entry).collect();
            Ok(Value::Map(entries?))
        }
        (Json::Array(items), _) if field.is_list() => {
            let items = items.iter().map(|item| to_value(&kind, item));
            Ok(Value::List(items.collect::<Result<_, _>>()?))
        }
        _ if field.is_list() => Err(format!("expected a list, got {json}")),
        _ => to_value(&kind, json),
    }
}

/// Converts `json` to a single value of the type `kind`.
fn to_value(kind: &Kind, json: &Json) -> Result<Value, String> {
    let text = text_of(json);
    let value = match kind {
        Kind::Message(descriptor) => return to_message(descriptor, json).map(Value::Message),
        Kind::Enum(descriptor) => {
            let named = descriptor.get_value_by_name(&text);
            let number = named.map(|value| value.number());
            let Some(number) = number.or_else(|| text.parse().ok()) else {
                let names = descriptor.values().map(|value| value.name().to_owned());
                let names = Vec::from_iter(names).join(", ");
                return Err(format!("expected one of {names}, got {json}"));
            };
            Some(Value::EnumNumber(number))
        }
        Kind::String => Some(Value::String(text)),
        Kind::Bytes => Some(Value::Bytes(text.into())),
        Kind::Bool => match text.as_str() {
            "true" | "1" => Some(Value::Bool(true)),
            "false" | "0" => Some(Value::Bool(false)),
            _ => None,
        },
        Kind::Double => text.parse().ok().map(Value::F64),
        Kind::Float => text.parse().ok().map(Value::F32),
        Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => text.parse().ok().map(Value::I32),
        Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 => text.parse().ok().map(Value::I64),
        Kind::Uint32 | Kind::Fixed32 => text.parse().ok().map(Value::U32),
        Kind::Uint64 | Kind::Fixed64 => text.parse().ok().map(Value::U64),
    };
    value.ok_or_else(|| format!("expected a value of type {kind:?}, got {json}"))
}

/// Returns all fields of `message`, except for unset messages and unset optional fields.
pub(super) fn to_json(message: &DynamicMessage) -> Json {
    let mut fields = serde_json::Map::new();
    for field in message.descriptor().fields() {
        if message.has_field(&field) || !field.supports_presence() {
            let value = value_to_json(&field.kind(), &message.get_field(&field));
            fields.insert(field.name().to_owned(), value);
        }
    }
    Json::Object(fields)
}

fn value_to_json(kind: &Kind, value: &Value) -> Json {
    match value {
        Value::Bool(value) => (*value).into(),
        Value::I32(value) => (*value).into(),
        Value::I64(value) => (*value).into(),
        Value::U32(value) => (*value).into(),
        Value::U64(value) => (*value).into(),
        Value::F32(value) => (*value).into(),
        Value::F64(value) => (*value).into(),
        Value::String(text) => text.as_str().into(),
        Value::Bytes(bytes) => String::from_utf8_lossy(bytes).into(),
        Value::EnumNumber(number) => {
            let named = kind.as_enum().and_then(|values| values.get_value(*number));
            named.map_or_else(|| (*number).into(), |value| value.name().into())
        }
        Value::Message(message) => to_json(message),
        Value::List(items) => items.iter().map(|item| value_to_json(kind, item)).collect(),
        Value::Map(entries) => {
            let entry_type = kind.as_message().expect("a map consists of messages");
            let value_kind = entry_type.map_entry_value_field().kind();
            let entry = |(key, value): (&MapKey, &Value)| {
                let key = value_to_json(kind, &key.clone().into());
                (text_of(&key), value_to_json(&value_kind, value))
            };
            Json::Object(entries.iter().map(entry).collect())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::super::schema::Schema;
    use super::*;
    use serde_json::json;

    fn descriptor() -> MessageDescriptor {
        let table = "proto = 'a.proto'\nread = 'r'\nwrite = 'w'\nsources.'a.proto' = '''
            syntax = 'proto3';
            service Kv { rpc Put(Entry) returns (Entry); }
            enum Mode { LOCAL = 0; QUORUM = 1; }
            message Entry {
              bytes key = 1; int64 lease_id = 2; Mode mode = 3; optional string note = 4;
              repeated Entry children = 5; map<int32, bool> flags = 6; Entry parent = 7;
            }'''";
        let schema = Schema::of(&toml::from_str(table).unwrap()).unwrap();
        schema.method("Put").unwrap().input()
    }

    #[test]
    fn response_has_default_values_and_bytes_as_text() {
        let request = json!({
            "key": "k1", "leaseId": "17", "children": [{"mode": "QUORUM"}], "flags": {"3": true},
        });
        let message = to_message(&descriptor(), &request).unwrap();
        let child = json!({
            "key": "", "lease_id": 0, "mode": "QUORUM", "children": [], "flags": {},
        });
        let expected = json!({
            "key": "k1", "lease_id": 17, "mode": "LOCAL", "children": [child], "flags": {"3": true},
        });
        assert_eq!(to_json(&message), expected);
    }

    #[test]
    fn invalid_fields_are_rejected() {
        let bodies = [
            json!({"kye": 1}),
            json!({"lease_id": "k1"}),
            json!({"mode": "FAST"}),
            json!({"children": {}}),
            json!({"parent": {"parent": 3}}),
        ];
        let errors = bodies.map(|body| to_message(&descriptor(), &body).unwrap_err());
        insta::assert_snapshot!(errors.join("\n"));
    }
}
