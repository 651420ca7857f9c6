//! Parses one line of JSON into an event.

use serde::de::IgnoredAny;
use serde::{Deserialize, Deserializer, Serialize};

use super::value::{Digest, EntryId, Index, NO_VOTE, Name, ReportedHash, Term, Voters, escaped};

/// The version of the format.
pub(crate) const VERSION: u64 = 1;

/// The highest index. It leaves room for arithmetic on indexes.
pub(crate) const INDEX_MAX: Index = i64::MAX.cast_unsigned();

/// Declares [`Kind`] from rows of variant, name, fields and description.
macro_rules! kinds {
    ($($variant:ident $name:literal [$($field:ident)*] $description:literal)*) => {
        /// The kind of an event.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        #[non_exhaustive]
        pub enum Kind {
            $(#[doc = $description] #[serde(rename = $name)] $variant,)*
        }

        impl Kind {
            /// All kinds.
            pub const ALL: &[Kind] = &[$(Kind::$variant,)*];

            /// Returns the value of the field `event`.
            pub const fn name(self) -> &'static str {
                match self { $(Kind::$variant => $name,)* }
            }

            /// Returns the fields that have a meaning in it, other than those of all kinds.
            const fn fields(self) -> &'static [&'static str] {
                match self { $(Kind::$variant => &[$(stringify!($field)),*],)* }
            }
        }
    };
}

kinds! {
    Start "start" [term vote leader snapshot from entries reconfigures]
        "A process has started, and recovered its state."
    Save "save" [term vote leader seq]
        "A term and a vote are durable."
    Log "log" [term snapshot from entries]
        "The log changes."
    Synced "synced" [index log_term]
        "The log is durable up to an entry."
    Vote "vote" [term to index log_term saved_term]
        "The member grants its vote."
    Ack "ack" [term index to saved_term]
        "The member acknowledges entries."
    GotVote "got_vote" [term peer]
        "The member has received a vote."
    GotAck "got_ack" [term peer index]
        "The member has received an acknowledgment."
    Leader "leader" [term]
        "The member has become the leader."
    Commit "commit" [index term]
        "The commit index has advanced."
    Applied "applied" [index log_term digest state restored]
        "The state machine has applied an entry, or loaded a snapshot."
    Snapshot "snapshot" [index log_term voters state]
        "A snapshot is durable."
    Compact "compact" [index]
        "The member discards the start of its log."
    Members "members" [voters]
        "The member uses a configuration."
    Wiped "wiped" []
        "The tester has erased the member's storage."
    Damaged "damaged" []
        "The tester may have destroyed durable data."
    Stopped "stopped" [reason]
        "The member reports no more events until its next start."
    Hashed "hashed" [index state]
        "The state machine had a hash after an entry."
}

/// The reason why a line is not an event.
#[derive(Debug)]
pub(crate) enum ParseError {
    /// The error, and the field that has it, if one does.
    Json(serde_json::Error, Option<String>),
    Version(u64),
    MissingField {
        kind: Kind,
        field: &'static str,
    },
    IndexTooLarge(Index),
    EntryAtZero,
    MisplacedVoters(Kind),
}

/// One step of one member.
#[derive(Debug)]
pub(crate) struct Event {
    pub(super) kind: Kind,
    pub(super) group: Option<String>,
    /// The member. Only `wiped`, `damaged` and `stopped` may apply to all members of a file.
    pub(super) member: Option<String>,
    pub(super) step: Step,
    /// The fields that it has, but that belong to other kinds.
    pub(super) ignored_fields: Vec<&'static str>,
}

/// The content of an event; see `docs/reference/events.md`.
#[derive(Debug)]
pub(super) enum Step {
    Start {
        saved: Option<HardState>,
        log: Recovered,
        reconfigures: Option<Reconfigures>,
    },
    Save {
        state: HardState,
        seq: Option<u64>,
    },
    Log {
        term: Term,
        change: LogChange,
    },
    Synced(EntryId),
    Vote {
        request: Request,
        candidate: String,
        candidate_end: Option<EntryId>,
    },
    Ack {
        request: Request,
        index: Index,
        leader: Option<String>,
    },
    GotVote {
        term: Term,
        peer: String,
    },
    GotAck {
        term: Term,
        peer: String,
        index: Index,
    },
    Leader(Term),
    Commit {
        index: Index,
        led_term: Option<Term>,
    },
    Applied(Applied),
    Snapshot {
        snapshot: Snapshot,
        state: Option<Digest>,
    },
    Compact(Index),
    Members(Voters),
    Wiped,
    Damaged,
    /// The reason.
    Stopped(Option<String>),
    Hashed {
        index: Index,
        state: Digest,
    },
}

impl Step {
    /// Returns true if it has stored 0 as the leader, which may be a member or stand for none.
    pub(super) fn has_leader_zero(&self) -> bool {
        match self {
            Step::Start { saved, .. } => saved.as_ref().is_some_and(|it| it.is_leader_zero),
            Step::Save { state, .. } => state.is_leader_zero,
            _ => false,
        }
    }

    /// Calls `visit` with each name that is certainly that of a member.
    pub(super) fn for_each_name(&self, mut visit: impl FnMut(&str)) {
        let mut visit_all =
            |voters: &Voters| voters.sets().iter().flatten().for_each(|it| visit(it));
        match self {
            Step::Start {
                log: Recovered::Listed(change),
                ..
            }
            | Step::Log { change, .. } => change.configurations().for_each(visit_all),
            Step::Members(voters) => visit_all(voters),
            Step::Vote { candidate, .. } => visit(candidate),
            Step::GotVote { peer, .. } | Step::GotAck { peer, .. } => visit(peer),
            _ => {}
        }
    }
}

/// The request that a `vote` or an `ack` accepts.
#[derive(Clone, Copy, Debug)]
pub(super) struct Request {
    pub(super) term: Term,
    /// The term that the member had saved when the request arrived.
    pub(super) saved_term: Option<Term>,
}

/// The log in a `start`.
#[derive(Debug)]
pub(super) enum Recovered {
    Listed(LogChange),
    /// It has no `entries`, but perhaps a snapshot that ends at this entry.
    Unlisted(Option<EntryId>),
    /// It has only `"entries":null`. Go writes that for an empty log, and others for no value.
    Null,
}

/// The moment at which a member starts to use a configuration in its log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Reconfigures {
    /// As soon as it has the entry, as in Raft's thesis.
    OnAppend,
    /// Not before it knows the entry to be committed, as in etcd.
    OnCommit,
}

/// A term, and the vote in it.
#[derive(Clone, Debug, Default)]
pub(super) struct HardState {
    pub(super) term: Term,
    pub(super) vote: Option<String>,
    /// Whether the member has stored the term's leader in place of its vote.
    pub(super) is_superseded: bool,
    pub(super) is_leader_zero: bool,
}

impl HardState {
    fn new(term: Term, vote: Option<String>, leader: Option<Name>) -> Self {
        // Numbered members often start at 0, and then use -1 for no leader.
        let leader = leader.filter(|Name(name)| !matches!(name.as_str(), "" | "-1"));
        let mut state = HardState {
            term,
            vote,
            is_superseded: false,
            is_leader_zero: leader.as_ref().is_some_and(|Name(name)| name == "0"),
        };
        state.is_superseded =
            leader.is_some_and(|Name(name)| state.certain_vote().is_none_or(|vote| vote == name));
        state
    }

    /// Returns the vote, unless it may stand for none.
    pub(super) fn certain_vote(&self) -> Option<&str> {
        self.vote.as_deref().filter(|vote| !NO_VOTE.contains(vote))
    }
}

/// A change of a log, or a whole log.
#[derive(Debug)]
pub(super) struct LogChange {
    pub(super) snapshot: Option<Snapshot>,
    /// The index from which `entries` replace the log. `None` if only the snapshot changes.
    pub(super) from: Option<Index>,
    pub(super) entries: Vec<Entry>,
}

impl LogChange {
    pub(super) fn configurations(&self) -> impl Iterator<Item = &Voters> {
        let of_snapshot = self.snapshot.iter().map(|snapshot| &snapshot.voters);
        let of_entries = self.entries.iter().map(|entry| &entry.voters);
        of_snapshot.chain(of_entries).flatten()
    }
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Entry {
    pub(super) log_term: Term,
    pub(super) digest: Option<ReportedHash>,
    pub(super) voters: Option<Voters>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Snapshot {
    pub(super) index: Index,
    pub(super) log_term: Term,
    pub(super) voters: Option<Voters>,
}

impl Snapshot {
    pub(super) fn last(&self) -> EntryId {
        if self.index == 0 {
            return EntryId::default();
        }
        EntryId {
            term: self.log_term,
            index: self.index,
        }
    }
}

#[derive(Debug)]
pub(super) struct Applied {
    pub(super) index: Index,
    pub(super) log_term: Option<Term>,
    pub(super) digest: Option<Digest>,
    pub(super) state: Option<Digest>,
    pub(super) is_restored: bool,
}

/// The fields of all kinds. A tagged enum would make serde buffer each line.
#[derive(Deserialize)]
#[serde(
    deny_unknown_fields,
    expecting = "a JSON object with the field `event`"
)]
struct Fields {
    event: Kind,
    member: Option<Name>,
    group: Option<Name>,
    version: Option<u64>,
    #[serde(rename = "note")]
    _note: Option<IgnoredAny>,
    term: Option<Term>,
    vote: Option<Name>,
    seq: Option<u64>,
    to: Option<Name>,
    peer: Option<Name>,
    index: Option<Index>,
    log_term: Option<Term>,
    from: Option<Index>,
    #[serde(default)]
    entries: Entries,
    snapshot: Option<Snapshot>,
    voters: Option<Voters>,
    digest: Option<ReportedHash>,
    state: Option<ReportedHash>,
    restored: Option<bool>,
    reconfigures: Option<Reconfigures>,
    saved_term: Option<Term>,
    leader: Option<Name>,
    reason: Option<String>,
}

/// The field `entries`.
#[derive(Default)]
enum Entries {
    #[default]
    Absent,
    Null,
    List(Vec<Entry>),
}

impl<'de> Deserialize<'de> for Entries {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        Ok(Option::deserialize(from)?.map_or(Entries::Null, Entries::List))
    }
}

impl Event {
    pub(crate) fn parse(line: &[u8]) -> Result<Event, ParseError> {
        let mut fields: Fields = serde_json::from_slice(line).map_err(|error| {
            // Another version explains any other error.
            match other_version(line) {
                Some(version) => ParseError::Version(version),
                None => ParseError::Json(error, invalid_field(line)),
            }
        })?;
        fields.validate()?;

        let kind = fields.event;
        let group = fields.group.take().map(|name| name.0);
        let member = fields.member.take().map(|name| name.0);
        if member.is_none() && !matches!(kind, Kind::Wiped | Kind::Damaged | Kind::Stopped) {
            let field = "member";
            return Err(ParseError::MissingField { kind, field });
        }

        let ignored_fields = fields.ignored();
        let step = fields.into_step();
        Ok(Event {
            kind,
            group,
            member,
            step: step.map_err(|field| ParseError::MissingField { kind, field })?,
            ignored_fields,
        })
    }
}

/// Returns the path of the field whose value is invalid. Tracking paths is slow, so this parses
/// the line again.
fn invalid_field(line: &[u8]) -> Option<String> {
    let mut parser = serde_json::Deserializer::from_slice(line);
    let error = serde_path_to_error::deserialize::<_, Fields>(&mut parser).err()?;

    let path = error.path().to_string();
    let is_named = error.inner().to_string().contains(&format!("`{path}`"));
    (error.inner().is_data() && path != "." && !is_named).then_some(path)
}

fn other_version(line: &[u8]) -> Option<u64> {
    #[derive(Deserialize)]
    struct Versioned {
        version: u64,
    }

    let Versioned { version } = serde_json::from_slice(line).ok()?;
    (version != VERSION).then_some(version)
}

impl Fields {
    fn validate(&self) -> Result<(), ParseError> {
        if let Some(version) = self.version.filter(|version| *version != VERSION) {
            return Err(ParseError::Version(version));
        }
        if self.from == Some(0) {
            return Err(ParseError::EntryAtZero);
        }

        if self.voters.is_some() && matches!(self.event, Kind::Start | Kind::Log) {
            return Err(ParseError::MisplacedVoters(self.event));
        }
        if let Some(field) = self.missing_half() {
            let kind = self.event;
            return Err(ParseError::MissingField { kind, field });
        }

        let snapshot_index = self.snapshot.as_ref().map(|snapshot| snapshot.index);
        match self.index.max(self.from).max(snapshot_index) {
            Some(index) if index > INDEX_MAX => Err(ParseError::IndexTooLarge(index)),
            _ => Ok(()),
        }
    }

    /// Returns an optional field without which another one that is present would be ignored.
    fn missing_half(&self) -> Option<&'static str> {
        let is_vote = |Name(vote): &Name| !NO_VOTE.contains(&vote.as_str());
        match (self.event, self.index, self.log_term) {
            (Kind::Vote, Some(1..), None) => Some("log_term"),
            (Kind::Vote, None, Some(_)) => Some("index"),
            (Kind::Snapshot, ..) if self.digest.is_some() && self.state.is_none() => Some("state"),
            (Kind::Start, ..) if self.term.is_none() && self.vote.iter().any(is_vote) => {
                Some("term")
            }
            _ => None,
        }
    }

    /// Returns the fields that are present, but have no meaning in this kind.
    fn ignored(&self) -> Vec<&'static str> {
        let is_present = [
            ("term", self.term.is_some()),
            ("vote", self.vote.is_some()),
            ("seq", self.seq.is_some()),
            ("to", self.to.is_some()),
            ("peer", self.peer.is_some()),
            ("index", self.index.is_some()),
            ("log_term", self.log_term.is_some()),
            ("from", self.from.is_some()),
            ("entries", matches!(self.entries, Entries::List(_))),
            ("snapshot", self.snapshot.is_some()),
            ("voters", self.voters.is_some()),
            ("digest", self.digest.is_some()),
            ("state", self.state.is_some()),
            ("restored", self.restored.is_some()),
            ("reconfigures", self.reconfigures.is_some()),
            ("saved_term", self.saved_term.is_some()),
            ("leader", self.leader.is_some()),
            ("reason", self.reason.is_some()),
        ];

        let present = is_present.into_iter().filter(|(_, is_present)| *is_present);
        let names = present.map(|(name, _)| name);
        Vec::from_iter(names.filter(|name| !self.event.fields().contains(name)))
    }

    fn applied(&self) -> Result<Applied, &'static str> {
        Ok(Applied {
            index: self.index.ok_or("index")?,
            log_term: self.log_term,
            digest: self.digest.as_ref().map(|hash| hash.0),
            state: self.state.as_ref().map(|hash| hash.0),
            is_restored: self.restored == Some(true),
        })
    }

    /// Returns the step, or the name of a field that it lacks.
    fn into_step(self) -> Result<Step, &'static str> {
        let applied = self.applied();
        let term = self.term.ok_or("term");
        let index = self.index.ok_or("index");
        let log_term = self.log_term.ok_or("log_term");
        let entry = index.and_then(|index| log_term.map(|term| EntryId { term, index }));
        let to = self.to.map(|name| name.0);
        let peer = self.peer.map(|name| name.0).ok_or("peer");
        let state = self.state.map(|hash| hash.0);
        let vote = self.vote.map(|name| name.0);
        let hard_state = term.map(|term| HardState::new(term, vote, self.leader));
        let saved_term = self.saved_term;
        let request = term.map(|term| Request { term, saved_term });

        Ok(match self.event {
            Kind::Start => Step::Start {
                saved: hard_state.ok(),
                log: whole_log(self.snapshot, self.from, self.entries),
                reconfigures: self.reconfigures,
            },
            Kind::Save => Step::Save {
                state: hard_state?,
                seq: self.seq,
            },
            Kind::Log => Step::Log {
                term: term?,
                change: log_change(self.snapshot, self.from, self.entries)?,
            },
            Kind::Synced => Step::Synced(entry?),
            Kind::Vote => Step::Vote {
                request: request?,
                candidate: to.ok_or("to")?,
                candidate_end: entry.ok().or((index == Ok(0)).then(EntryId::default)),
            },
            Kind::Ack => Step::Ack {
                request: request?,
                index: index?,
                leader: to,
            },
            Kind::GotVote => Step::GotVote {
                term: term?,
                peer: peer?,
            },
            Kind::GotAck => Step::GotAck {
                term: term?,
                peer: peer?,
                index: index?,
            },
            Kind::Leader => Step::Leader(term?),
            Kind::Commit => Step::Commit {
                index: index?,
                led_term: self.term,
            },
            Kind::Applied => Step::Applied(applied?),
            Kind::Snapshot => Step::Snapshot {
                snapshot: Snapshot {
                    index: index?,
                    log_term: log_term?,
                    voters: self.voters,
                },
                state,
            },
            Kind::Compact => Step::Compact(index?),
            Kind::Members => Step::Members(self.voters.ok_or("voters")?),
            Kind::Wiped => Step::Wiped,
            Kind::Damaged => Step::Damaged,
            Kind::Stopped => Step::Stopped(self.reason.as_deref().map(escaped)),
            Kind::Hashed => Step::Hashed {
                index: index?,
                state: state.ok_or("state")?,
            },
        })
    }
}

fn whole_log(snapshot: Option<Snapshot>, from: Option<Index>, entries: Entries) -> Recovered {
    let entries = match entries {
        Entries::List(entries) => entries,
        // An event that says where the list begins means to list the log.
        Entries::Null if snapshot.is_some() || from.is_some() => Vec::new(),
        Entries::Null => return Recovered::Null,
        Entries::Absent => return Recovered::Unlisted(snapshot.as_ref().map(Snapshot::last)),
    };

    let after_snapshot = snapshot.as_ref().map_or(0, |snapshot| snapshot.index) + 1;
    Recovered::Listed(LogChange {
        snapshot,
        from: from.or(Some(after_snapshot)),
        entries,
    })
}

fn log_change(
    snapshot: Option<Snapshot>,
    from: Option<Index>,
    entries: Entries,
) -> Result<LogChange, &'static str> {
    let entries = match entries {
        Entries::List(entries) => entries,
        Entries::Absent | Entries::Null => Vec::new(),
    };
    let is_only_snapshot = snapshot.is_some() && entries.is_empty();
    if from.is_none() && !is_only_snapshot {
        return Err("from");
    }
    Ok(LogChange {
        snapshot,
        from,
        entries,
    })
}
