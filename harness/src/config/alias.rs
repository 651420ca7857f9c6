//! Renamed keys of configuration files.
//!
//! Files that users write may spell a renamed key either way. `#[serde(alias)]` is not enough for
//! that: it lists the old name among the expected keys, names only one spelling if both are given,
//! and does not record which spelling was used.
//!
//! Files that ordeal writes keep the old names, so a renamed field also has
//! `#[serde(rename(serialize = "OLD"))]`.

use serde::de::{DeserializeSeed, Error, IntoDeserializer, MapAccess, Visitor};
use serde::{Deserialize, Deserializer, forward_to_deserialize_any};
use std::fmt;

/// The two names of a renamed key.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Alias {
    pub(crate) old: &'static str,
    pub(crate) new: &'static str,
}

impl Alias {
    pub(crate) const fn new(old: &'static str, new: &'static str) -> Self {
        Alias { old, new }
    }

    /// Returns the error for a table that has both spellings.
    pub(crate) fn conflict<E: Error>(self) -> E {
        let Alias { old, new } = self;
        E::custom(format!(
            "`{old}` is the old name of `{new}`, and both are set; keep only `{new}`"
        ))
    }
}

/// The keys of one table that error messages must not suggest.
pub(crate) struct HiddenKeys {
    /// Renamed keys. The struct's fields have the new names.
    pub(crate) aliases: &'static [Alias],
    /// Fields of the struct that users are not expected to write.
    pub(crate) unlisted: &'static [&'static str],
}

impl HiddenKeys {
    /// Wraps `deserializer` so that a derived struct accepts old names. The wrapper rejects unknown
    /// keys and records all others in `spellings`.
    pub(crate) fn resolve<'a, D>(
        &'a self,
        deserializer: D,
        spellings: &'a mut Spellings,
    ) -> Resolver<'a, D> {
        Resolver {
            inner: deserializer,
            hidden: self,
            fields: &[],
            spellings,
        }
    }
}

/// The keys of one table, as the user spelled them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Spellings(Vec<&'static str>);

/// Any two `Spellings` compare equal, because spelling does not affect the meaning of a table.
impl PartialEq for Spellings {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Spellings {
    pub(crate) fn contains(&self, key: &str) -> bool {
        self.0.contains(&key)
    }

    pub(crate) fn insert(&mut self, key: &'static str) {
        self.0.push(key);
    }

    /// Returns the name that the user wrote for a renamed key, or the new name if it was not set.
    pub(crate) fn name(&self, alias: Alias) -> &'static str {
        if self.contains(alias.old) {
            alias.old
        } else {
            alias.new
        }
    }

    /// Returns true if the table has the new name of any of `aliases`.
    pub(crate) fn has_new_name(&self, aliases: &[Alias]) -> bool {
        aliases.iter().any(|alias| self.contains(alias.new))
    }
}

/// An adapter that maps the old key names of one table to the new ones. It wraps, in turn, each
/// serde layer between the deserializer and the keys.
///
/// Values pass through unchanged, and keys are resolved inside the deserializer's own calls, so
/// errors keep their line numbers.
pub(crate) struct Resolver<'a, T> {
    inner: T,
    hidden: &'a HiddenKeys,
    /// The field names of the struct, known once `deserialize_struct` has been called.
    fields: &'static [&'static str],
    spellings: &'a mut Spellings,
}

impl<T> Resolver<'_, T> {
    /// Returns the name of the field that `key` sets.
    fn field<E: Error>(&mut self, key: &str) -> Result<&'static str, E> {
        let mut aliases = self.hidden.aliases.iter();
        if let Some(alias) = aliases.find(|alias| key == alias.old || key == alias.new) {
            let (spelled, other) = if key == alias.old {
                (alias.old, alias.new)
            } else {
                (alias.new, alias.old)
            };
            if self.spellings.contains(other) {
                return Err(alias.conflict());
            }
            self.spellings.insert(spelled);
            return Ok(alias.new);
        }

        if let Some(field) = self.fields.iter().find(|field| **field == key) {
            self.spellings.insert(field);
            return Ok(field);
        }

        let fields = self.fields.iter();
        let listed = fields.filter(|field| !self.hidden.unlisted.contains(field));
        let listed: Vec<String> = listed.map(|field| format!("`{field}`")).collect();
        let listed = listed.join(", ");
        Err(E::custom(format!(
            "unknown field `{key}`, expected one of {listed}"
        )))
    }
}

impl<'de, D: Deserializer<'de>> Deserializer<'de> for Resolver<'_, D> {
    type Error = D::Error;

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, D::Error> {
        let visitor = Resolver {
            inner: visitor,
            hidden: self.hidden,
            fields,
            spellings: self.spellings,
        };
        self.inner.deserialize_struct(name, fields, visitor)
    }

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, D::Error> {
        self.inner.deserialize_any(visitor)
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf option unit
        unit_struct newtype_struct seq tuple tuple_struct map enum identifier ignored_any
    }
}

impl<'de, V: Visitor<'de>> Visitor<'de> for Resolver<'_, V> {
    type Value = V::Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a table")
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<V::Value, A::Error> {
        self.inner.visit_map(Resolver {
            inner: map,
            hidden: self.hidden,
            fields: self.fields,
            spellings: self.spellings,
        })
    }
}

impl<'de, A: MapAccess<'de>> MapAccess<'de> for Resolver<'_, A> {
    type Error = A::Error;

    fn next_key_seed<K: DeserializeSeed<'de>>(
        &mut self,
        seed: K,
    ) -> Result<Option<K::Value>, A::Error> {
        self.inner.next_key_seed(Resolver {
            inner: seed,
            hidden: self.hidden,
            fields: self.fields,
            spellings: self.spellings,
        })
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value, A::Error> {
        self.inner.next_value_seed(seed)
    }
}

impl<'de, K: DeserializeSeed<'de>> DeserializeSeed<'de> for Resolver<'_, K> {
    type Value = K::Value;

    fn deserialize<D: Deserializer<'de>>(mut self, deserializer: D) -> Result<K::Value, D::Error> {
        let field = self.field(&String::deserialize(deserializer)?)?;
        self.inner.deserialize(field.into_deserializer())
    }
}
