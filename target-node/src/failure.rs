//! Builds API errors, and maps each error code to its definiteness and HTTP status.

use axum::http::StatusCode;

use crate::protocol::{ErrorCode, ErrorInfo, LeaderHint, NodeId, Stage};

/// The node's view of the current term and leader, which every error response includes.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct TermAndLeader {
    pub(crate) term: u64,
    pub(crate) leader: Option<NodeId>,
}

/// Whether an error guarantees that the request was not applied and never will be.
enum Certainty {
    Definite,
    Indefinite,
}

impl ErrorCode {
    /// Returns the certainty and HTTP status of this code.
    const fn row(self) -> (Certainty, StatusCode) {
        use Certainty::{Definite, Indefinite};
        match self {
            Self::Invalid => (Definite, StatusCode::BAD_REQUEST),
            Self::TooLarge => (Definite, StatusCode::PAYLOAD_TOO_LARGE),
            Self::NotLeader => (Definite, StatusCode::MISDIRECTED_REQUEST),
            Self::NoLeader => (Definite, StatusCode::SERVICE_UNAVAILABLE),
            Self::Overloaded => (Definite, StatusCode::SERVICE_UNAVAILABLE),
            Self::Starting => (Definite, StatusCode::SERVICE_UNAVAILABLE),
            Self::NoQuorum => (Definite, StatusCode::SERVICE_UNAVAILABLE),
            Self::Unsupported => (Definite, StatusCode::NOT_IMPLEMENTED),
            Self::Learner => (Definite, StatusCode::CONFLICT),
            Self::TransferInProgress => (Definite, StatusCode::SERVICE_UNAVAILABLE),
            Self::NotMember => (Definite, StatusCode::MISDIRECTED_REQUEST),
            Self::ConfchangePending => (Definite, StatusCode::CONFLICT),
            Self::ConfchangeNotReady => (Definite, StatusCode::CONFLICT),
            Self::Superseded => (Definite, StatusCode::CONFLICT),
            Self::SessionUnknown => (Definite, StatusCode::GONE),
            Self::SeqTooOld => (Definite, StatusCode::CONFLICT),
            Self::Timeout => (Indefinite, StatusCode::GATEWAY_TIMEOUT),
            Self::LeadershipLost => (Indefinite, StatusCode::SERVICE_UNAVAILABLE),
            Self::ShuttingDown => (Indefinite, StatusCode::SERVICE_UNAVAILABLE),
            Self::ForwardFailed => (Indefinite, StatusCode::BAD_GATEWAY),
            Self::Internal => (Indefinite, StatusCode::INTERNAL_SERVER_ERROR),
        }
    }

    /// Returns true if this code guarantees that the request was not applied and never will be.
    #[must_use]
    pub const fn is_definite(self) -> bool {
        matches!(self.row(), (Certainty::Definite, _))
    }

    /// Returns the HTTP status for this code. Clients must use `definite`, not the status, to
    /// decide whether a request may have been applied.
    pub(crate) const fn status(self) -> StatusCode {
        self.row().1
    }
}

impl TermAndLeader {
    /// Builds an error that is definite if `code` is.
    pub(crate) fn error(
        self,
        code: ErrorCode,
        stage: Stage,
        message: impl Into<String>,
    ) -> ErrorInfo {
        let Self { term, leader } = self;
        let (definite, message) = (code.is_definite(), message.into());
        ErrorInfo {
            code,
            definite,
            stage,
            message,
            leader: leader.map(|id| LeaderHint { id, url: None }),
            term,
        }
    }

    /// Builds an error for a read. It is always definite, because reads have no effect.
    pub(crate) fn read_error(self, code: ErrorCode, message: impl Into<String>) -> ErrorInfo {
        ErrorInfo {
            definite: true,
            ..self.error(code, Stage::PreAppend, message)
        }
    }
}
