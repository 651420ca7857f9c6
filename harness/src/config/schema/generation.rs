//! Generates the JSON Schemas in `schemas/`, and describes the values for which no schema can be
//! derived: those with their own parser, and those of other crates.
//!
//! `schemas/test_schemas.py` tests the results with a validator.

use crate::config::alias::HiddenKeys;
use ordeal_checker::check::Level;
use ordeal_nemesis::FaultClass;
use ordeal_nemesis::internal::FaultKind;
use ordeal_workloads::WorkloadName;
use ordeal_workloads::internal::{levels_of, meaning};
use schemars::generate::SchemaSettings;
use schemars::transform::{RecursiveTransform, Transform};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::DeserializeOwned;
use serde::de::value::StrDeserializer;
use serde_json::{Value, json};
use std::borrow::Cow;
use std::marker::PhantomData;

/// Returns the schema of the file with this `name`, which is parsed as a `T`.
pub(crate) fn of_file<T: JsonSchema>(name: &str) -> Value {
    // Editors support draft 7 best.
    let settings = SchemaSettings::draft07().with_transform(RecursiveTransform(for_toml));
    let mut root = settings
        .into_generator()
        .into_root_schema_for::<T>()
        .to_value();
    root["title"] = json!(name);
    root
}

/// Removes what only applies to Rust or JSON: null, the widths of integers, the defaults of fields
/// that stand for an absent key, and the line breaks of comments.
fn for_toml(schema: &mut Schema) {
    schema.remove("format");
    schema.remove("default");
    if let Some(Value::String(text)) = schema.get_mut("description") {
        *text = text.split("\n\n").next().unwrap().replace('\n', " ");
    }

    if let Some(Value::Array(types)) = schema.get_mut("type") {
        types.retain(|name| name != "null");
    }
    if let Some(Value::Array(choices)) = schema.get_mut("anyOf") {
        choices.retain(|choice| *choice != json!({ "type": "null" }));
    }
}

/// Accepts the old names of a table's keys, and rejects unknown ones.
impl Transform for &HiddenKeys {
    fn transform(&mut self, table: &mut Schema) {
        table.insert("additionalProperties".to_owned(), false.into());
        let keys = table.get_mut("properties").unwrap();
        for alias in self.aliases {
            let mut old = keys[alias.new].clone();
            old["description"] = json!(format!("The old name of `{}`.", alias.new));
            old["deprecated"] = true.into();
            keys[alias.old] = old;
        }
        for key in self.unlisted {
            keys[key]["description"] = json!("Only the plan of a run has this key.");
        }
    }
}

/// Lets a table also be written as a string.
pub(crate) fn or_string(table: &mut Schema) {
    table.insert("type".to_owned(), json!(["object", "string"]));
}

/// Adds a key for each workload that has levels to a table of guarantees.
pub(crate) fn with_levels(table: &mut Schema) {
    table.insert("additionalProperties".to_owned(), false.into());
    let keys = table.get_mut("properties").unwrap();
    for workload in WorkloadName::all().filter(|it| !levels_of(*it).is_empty()) {
        let applies = |level: Level| levels_of(workload).contains(&meaning(workload, level));
        let levels = Level::ALL.iter().filter(|(_, level)| applies(*level));
        let levels = Vec::from_iter(levels.map(|(name, _)| name));

        let description = format!("The level at which the workload `{workload}` is checked.");
        keys[workload.as_str()] = json!({ "description": description, "enum": levels });
    }
}

/// Implements `JsonSchema` for a type whose schema is written in place.
macro_rules! inline_schema {
    ($type:ident $(<$parameter:ident: $bound:ident>)?, |$generator:pat_param| $schema:expr) => {
        impl$(<$parameter: $bound>)? JsonSchema for $type$(<$parameter>)? {
            fn inline_schema() -> bool {
                true
            }

            fn schema_name() -> Cow<'static, str> {
                std::any::type_name::<Self>().into()
            }

            fn json_schema($generator: &mut SchemaGenerator) -> Schema {
                $schema
            }
        }
    };
}

/// The name of a built-in workload, other than a mix.
pub(crate) struct Workload;

inline_schema!(Workload, |_| {
    let single = WorkloadName::all().filter(|name| !name.is_mix());
    json_schema!({ "enum": Vec::from_iter(single) })
});

/// A class of faults, or `none`.
pub(crate) struct Cause;

inline_schema!(Cause, |_| {
    json_schema!({ "enum": ([variants::<FaultKind>(), vec!["none"]].concat()) })
});

/// The name of a variant of the enum `T`.
pub(crate) struct Variant<T>(PhantomData<T>);

inline_schema!(Variant<T: DeserializeOwned>, |_| {
    json_schema!({ "enum": variants::<T>() })
});

/// A table with a reason for each class of faults.
pub(crate) struct FaultReasons;

inline_schema!(FaultReasons, |_| {
    let classes = variants::<FaultClass>().into_iter();
    let reason = json!({ "type": "string", "description": "The reason to omit these faults." });
    let keys = Value::from_iter(classes.map(|class| (class, reason.clone())));
    json_schema!({ "type": "object", "properties": keys, "additionalProperties": false })
});

/// One `T`, or a list of them.
pub(crate) struct OneOrMore<T>(PhantomData<T>);

inline_schema!(OneOrMore<T: JsonSchema>, |generator| {
    let one = generator.subschema_for::<T>();
    json_schema!({ "anyOf": [one, { "type": "array", "items": one }] })
});

/// The conditions with which a built-in client recognizes a response.
pub(crate) struct Matcher;

inline_schema!(Matcher, |_| {
    let pointer = json!({ "type": "string", "pattern": "^/" });
    let pointers = |text: &str| json!({ "type": "array", "items": pointer, "description": text });
    json_schema!({
        "type": "object",
        "properties": {
            "status": { "type": ["integer", "string"], "description": "The response's status." },
            "body": { "type": "string", "description": "A pattern for the response's body." },
            "missing": pointers("The fields of a JSON body that must be absent."),
            "equal": pointers("The fields of a JSON body that must have the same value."),
        },
        "patternProperties": { "^/": {} },
        "additionalProperties": false,
    })
});

/// Returns the names of the variants of `T`, which serde lists when it rejects another name.
fn variants<T: DeserializeOwned>() -> Vec<&'static str> {
    /// An error that keeps only that list.
    #[derive(Debug, thiserror::Error)]
    #[error("expected one of {0:?}")]
    struct Expected(&'static [&'static str]);

    impl serde::de::Error for Expected {
        fn custom<M: std::fmt::Display>(message: M) -> Self {
            panic!("the type is not an enum of names: {message}")
        }

        fn unknown_variant(_: &str, expected: &'static [&'static str]) -> Self {
            Expected(expected)
        }
    }

    let rejected = T::deserialize(StrDeserializer::<Expected>::new(""));
    rejected.err().unwrap().0.to_vec()
}
