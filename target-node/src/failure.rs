//! What an error proves, and how it is told over HTTP.

use axum::http::StatusCode;

use crate::protocol::{ErrorCode, ErrorInfo, LeaderHint, NodeId, Stage};

/// What a node knows of the cluster when it answers.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct TermAndLeader {
    pub(crate) term: u64,
    pub(crate) leader: Option<NodeId>,
}

/// Whether an error proves that the request was not applied, and never will be.
enum Certainty {
    Definite,
    Indefinite,
}

impl ErrorCode {
    /// Whether it is definite, and its HTTP status.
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

    /// True where a node says this only of a request that was not applied and never will be.
    #[must_use]
    pub const fn is_definite(self) -> bool {
        matches!(self.row(), (Certainty::Definite, _))
    }

    /// The HTTP status that goes with it. Clients decide by `definite`, never by the status.
    pub(crate) const fn status(self) -> StatusCode {
        self.row().1
    }
}

impl TermAndLeader {
    /// An error that is as definite as its code.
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

    /// An error of a read: whatever the code, a read that failed has changed nothing.
    pub(crate) fn read_error(self, code: ErrorCode, message: impl Into<String>) -> ErrorInfo {
        ErrorInfo {
            definite: true,
            ..self.error(code, Stage::PreAppend, message)
        }
    }
}
