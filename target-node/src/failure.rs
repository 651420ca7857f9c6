//! What an error proves, and how it is told over HTTP.

use axum::http::StatusCode;

use crate::protocol::{ErrorCode, ErrorInfo, LeaderHint, NodeId, Stage};

/// What a node knows of the cluster when it answers.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Standing {
    pub(crate) term: u64,
    pub(crate) leader: Option<NodeId>,
}

impl ErrorCode {
    /// Whether it is definite, and its HTTP status.
    const fn row(self) -> (bool, StatusCode) {
        match self {
            Self::Invalid => (true, StatusCode::BAD_REQUEST),
            Self::TooLarge => (true, StatusCode::PAYLOAD_TOO_LARGE),
            Self::NotLeader => (true, StatusCode::MISDIRECTED_REQUEST),
            Self::NoLeader => (true, StatusCode::SERVICE_UNAVAILABLE),
            Self::Overloaded => (true, StatusCode::SERVICE_UNAVAILABLE),
            Self::Starting => (true, StatusCode::SERVICE_UNAVAILABLE),
            Self::NoQuorum => (true, StatusCode::SERVICE_UNAVAILABLE),
            Self::Unsupported => (true, StatusCode::NOT_IMPLEMENTED),
            Self::Learner => (true, StatusCode::CONFLICT),
            Self::TransferInProgress => (true, StatusCode::SERVICE_UNAVAILABLE),
            Self::NotMember => (true, StatusCode::MISDIRECTED_REQUEST),
            Self::ConfchangePending => (true, StatusCode::CONFLICT),
            Self::ConfchangeNotReady => (true, StatusCode::CONFLICT),
            Self::Superseded => (true, StatusCode::CONFLICT),
            Self::SessionUnknown => (true, StatusCode::GONE),
            Self::SeqTooOld => (true, StatusCode::CONFLICT),
            Self::Timeout => (false, StatusCode::GATEWAY_TIMEOUT),
            Self::LeadershipLost => (false, StatusCode::SERVICE_UNAVAILABLE),
            Self::ShuttingDown => (false, StatusCode::SERVICE_UNAVAILABLE),
            Self::ForwardFailed => (false, StatusCode::BAD_GATEWAY),
            Self::Internal => (false, StatusCode::INTERNAL_SERVER_ERROR),
        }
    }

    /// True where a node says this only of a request that was not applied and never will be.
    #[must_use]
    pub const fn is_definite(self) -> bool {
        self.row().0
    }

    /// The HTTP status that goes with it. Clients decide by `definite`, never by the status.
    pub(crate) const fn status(self) -> StatusCode {
        self.row().1
    }
}

impl Standing {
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
