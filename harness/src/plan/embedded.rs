//! Embeds the package's built-in scenarios and themes in the executable.

/// Embeds TOML files of this package. `embedded!["themes": "blackout",]` is a slice with one pair:
/// `"blackout"` and the contents of `themes/blackout.toml`.
macro_rules! embedded {
    ($directory:literal: $($name:literal,)*) => {
        &[$(($name, include_str!(concat!("../../", $directory, "/", $name, ".toml"))),)*]
    };
}
pub(super) use embedded;
