//! The macros that let the top level of a `target.toml` have keys of a role.
//!
//! A role is a kind of node. A file with only one kind writes that role's keys, such as `command`,
//! at the top level, so the structs `Role` and `Description` need some identical fields. These
//! macros copy the fields. A shared struct with `#[serde(flatten)]` would be shorter, but serde
//! then reports no line for an invalid value, and cannot reject unknown keys.

/// Declares the struct as it is written, and a module `role_key` that has the type of each field
/// under the field's name. `declare_description` takes the types of its copies from there.
macro_rules! declare_role {
    (
        $(#[$attribute:meta])*
        pub(crate) struct Role {
            $($(#[$key_attribute:meta])* $visibility:vis $key:ident: $type:ty,)*
        }
    ) => {
        $(#[$attribute])*
        pub(crate) struct Role {
            $($(#[$key_attribute])* $visibility $key: $type,)*
        }

        #[allow(non_camel_case_types, dead_code, reason = "there is an alias for every key")]
        mod role_key {
            use super::*;
            $(pub(super) type $key = $type;)*
        }
    };
}

/// Declares `Description` with the fields of all blocks, and the function `top_level_role`.
///
/// An `own` block has ordinary fields. A `from_role` block has names of fields of `Role`. Each of
/// those becomes an optional key of the same type, which is not stored if it has its default.
macro_rules! declare_description {
    (
        $(#[$attribute:meta])*
        pub(crate) struct Description;
        $(
            own { $($own_fields:tt)* }
            $(from_role { $($(#[$key_attribute:meta])* $key:ident,)* })?
        )*
    ) => {
        $(#[$attribute])*
        pub(crate) struct Description {
            $(
                $($own_fields)*
                $($(
                    $(#[$key_attribute])*
                    #[serde(default, skip_serializing_if = "is_default")]
                    pub(super) $key: role_key::$key,
                )*)?
            )*
        }

        /// Returns a role that has the `from_role` keys of `description`, and no others.
        pub(super) fn top_level_role(description: &Description) -> Role {
            let mut role = Role::default();
            $($($(role.$key.clone_from(&description.$key);)*)?)*
            role
        }
    };
}

pub(super) use {declare_description, declare_role};
