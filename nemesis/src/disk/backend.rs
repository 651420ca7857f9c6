//! The disk backends, the user's preference among them, and the resulting choice.

use std::{fmt, str::FromStr};

use serde::{Deserialize, Serialize};

use crate::text::named_enum;

named_enum! {
    /// The disk backend that a plan requests.
    #[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
    #[serde(rename_all = "kebab-case")]
    pub enum DiskBackendPreference {
        /// Use FUSE if its probes pass, and otherwise seccomp if it supports all planned faults.
        #[default]
        Auto = "auto",
        /// Use FUSE, with no fallback.
        Fuse = "fuse",
        /// Use seccomp, with no fallback.
        Seccomp = "seccomp",
    }
}

/// A backend that injects disk faults.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DiskBackend {
    /// A simulated disk mounted through FUSE; see [`super::FuseDisks`].
    Fuse,
    /// System call interception on the real disk; see [`super::SeccompDisks`].
    Seccomp,
}

/// The selected disk backend and the reason for selecting it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DiskChoice {
    /// The selected backend.
    pub backend: DiskBackend,
    /// The reason, on one short line.
    pub why: String,
}

impl fmt::Display for DiskChoice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = match self.backend {
            DiskBackend::Fuse => DiskBackendPreference::Fuse.name(),
            DiskBackend::Seccomp => DiskBackendPreference::Seccomp.name(),
        };
        write!(f, "{name}: {}", self.why)
    }
}

/// The error for an unknown disk backend name.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("unknown disk backend `{0}`; expected auto, fuse or seccomp")]
pub struct DiskNameError(String);

impl FromStr for DiskBackendPreference {
    type Err = DiskNameError;

    fn from_str(text: &str) -> Result<Self, DiskNameError> {
        Self::from_name(text).ok_or_else(|| DiskNameError(text.to_owned()))
    }
}
