//! The list of all seeded defects.

/// Declares the list: of each defect its name, its tier, who had it, and what the code does wrong.
macro_rules! defects {
    ($($variant:ident $name:literal $tier:literal $origin:literal $summary:literal)*) => {
        /// One seeded defect.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[non_exhaustive]
        pub enum SeededDefect {
            $(#[doc = $summary] $variant,)*
        }

        impl SeededDefect {
            /// All of them.
            pub const ALL: &[Self] = &[$(Self::$variant,)*];

            /// Its name on the command line, in the status and in reports.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self { $(Self::$variant => $name,)* }
            }

            /// What the code does wrong, in a line.
            #[must_use]
            pub const fn summary(self) -> &'static str {
                match self { $(Self::$variant => $summary,)* }
            }

            /// 1 where common faults or a short script are known to bring it to light; 2 for all
            /// others.
            #[must_use]
            pub const fn tier(self) -> u8 {
                match self { $(Self::$variant => $tier,)* }
            }

            /// A system that had it, with its issue or commit; none for a textbook mistake.
            #[must_use]
            pub const fn origin(self) -> Option<&'static str> {
                let origin = match self { $(Self::$variant => $origin,)* };
                if origin.is_empty() { None } else { Some(origin) }
            }
        }
    };
}

// The first seven stand where they stand in `Defect`: a set has one place for each.
defects! {
    ReadLeaderLocal "read_leader_local" 1 "etcd #741"
        "a leader answers reads from its own state without asking whether it still leads"
    AckOnAppend "ack_on_append" 1 ""
        "a leader acknowledges a write once it is in its own log, before it is committed"
    CommitPriorTerm "commit_prior_term" 2 "LogCabin #44"
        "a leader commits entries of earlier terms by counting who holds them"
    ConfchangeNoNoop "confchange_no_noop" 2 "jgroups-raft #38"
        "a leader changes the configuration before an entry of its own term is committed"
    ConfCampaignUnapplied "conf_campaign_unapplied" 2 "etcd #12134"
        "a node campaigns with a committed configuration that it has not applied"
    NoLogCheckInVote "no_log_check_in_vote" 1 "jgroups-raft #14"
        "a vote is granted to a candidate whose log is behind the voter's"
    NoStaleTermNudge "no_stale_term_nudge" 1 "etcd #5468"
        "a leader of an earlier term is not told of the later one, and leads on without the teller"
    VoteNotPersisted "vote_not_persisted" 2 "akka-raft #56"
        "a restarted node has forgotten its vote, and may give another one in the same term"
    TermNotPersisted "term_not_persisted" 1 ""
        "a restarted node begins in the term of its last entry, not in the last that it has seen"
    VoteForEverybody "vote_for_everybody" 2 ""
        "a node votes for every candidate of a term that asks it"
    VoteClearedOnStepDown "vote_cleared_on_step_down" 2 "Hazelcast #16643"
        "a candidate that hears of a leader in its term forgets its own vote, and may give another"
    VoteBeforeFsync "vote_before_fsync" 2 "SOFAJRaft #1245"
        "votes leave before they are on the disk"
    LogCheckIndexOnly "log_check_index_only" 2 "noraft #22"
        "a voter compares how long the logs are, and not the terms of their last entries"
    LogCheckEachPart "log_check_each_part" 2 "openraft a48a3282"
        "a voter wants a log that is both as long and as new, which no candidate may have"
    StaleVoteCounted "stale_vote_counted" 2 "little-raft #44"
        "a candidate counts votes that were given to it in an earlier term"
    PreVoteSilentOnStale "pre_vote_silent_on_stale" 1 "etcd #8501"
        "who asks for a pre-vote of an earlier term gets no answer, and is never told the term"
    NoPrevTermCheck "no_prev_term_check" 1 ""
        "a follower appends behind any entry of the right index, whatever its term"
    StaleAppendAccepted "stale_append_accepted" 1 "Raft-Java"
        "a follower takes entries from a leader of an earlier term"
    TruncateOnAnyAppend "truncate_on_any_append" 1 "CCF #5991"
        "a follower cuts its log behind every append, also behind one that came late"
    AckBeyondAppend "ack_beyond_append" 1 "CCF #6001"
        "a follower acknowledges its whole log, and not only what the leader has just compared"
    AckBeforeFsync "ack_before_fsync" 1 "openraft ee460f37"
        "followers acknowledge entries that are not on their disks yet"
    CommitWithoutMin "commit_without_min" 1 "Copycat #265"
        "a follower commits as far as the leader says, also what was never compared"
    HeartbeatCommitBeyondMatch "heartbeat_commit_beyond_match" 1 ""
        "heartbeats tell the commit index to followers that may have other entries there"
    MatchFromRefusal "match_from_refusal" 2 "CCF #5325"
        "a leader takes the hint of a refusal for an acknowledgement"
    MatchOffByOne "match_off_by_one" 1 ""
        "a leader counts one entry more than each follower has acknowledged"
    LeaderCountsUnsynced "leader_counts_unsynced" 1 "d-engine #329"
        "a leader counts itself for entries that are not on its disk yet"
    CommitOnHalf "commit_on_half" 1 ""
        "a leader commits with one node less than a majority"
    ApplyBeforePersist "apply_before_persist" 1 "etcd #14370"
        "committed entries are applied before this node has them on its disk"
    ReadAnyLocal "read_any_local" 1 "hraftd #22"
        "every node answers reads from its own state at once"
    ReadBeforeNoop "read_before_noop" 1 "etcd #7331"
        "a new leader answers reads before it knows how far its predecessor committed"
    ReadWithoutApply "read_without_apply" 1 ""
        "a read does not wait until the entries before it are applied"
    ReadUnconfirmed "read_unconfirmed" 2 "Consul #54"
        "a leader answers reads without asking whether it still leads"
    SnapshotDropsTail "snapshot_drops_tail" 2 "etcd #1763"
        "a follower drops entries behind a snapshot that it had in its log"
    WaiterByIndexOnly "waiter_by_index_only" 1 "Redpanda #3003"
        "a client is told of the entry at the index of its own, whoever made it"
    DefiniteErrorLies "definite_error_lies" 1 "RedisRaft #23"
        "a leader that is deposed says that the entries in its log were never appended"
    ForwardRetried "forward_retried" 1 "Fluree #1716"
        "a write that was forwarded is sent again when the connection breaks"
    FsyncNever "fsync_never" 1 "NATS #7564"
        "the log is written and never synced"
    FsyncErrorIgnored "fsync_error_ignored" 1 "CockroachDB #37102"
        "an error of fsync is taken for success"
    PageCacheTrusted "page_cache_trusted" 2 ""
        "a restarted node relies on what it reads back, although an fsync of it had failed"
    NamesNeverSynced "names_never_synced" 1 "SOFAJRaft #480"
        "new files are synced, and the directories with their names never"
    VoteByTermAndIndex "vote_by_term_and_index" 1 "Raft-Java"
        "a voter compares a candidate's term with the length of its own log"
    VoteWhileLed "vote_while_led" 1 "LogCabin #56"
        "a node that hears its leader helps others into an election all the same"
    VoteOnHalf "vote_on_half" 2 ""
        "a candidate leads with one vote less than a majority"
    PreVoteRaisesTerm "pre_vote_raises_term" 2 ""
        "who is only asked whether it would vote goes into the next term, and deposes its leader"
    StaleAckCounted "stale_ack_counted" 2 "MongoDB SERVER-16570"
        "a leader counts acknowledgements of earlier terms"
    HeartbeatIsAck "heartbeat_is_ack" 2 ""
        "who answers a heartbeat counts as having the leader's whole log"
    ReadConfirmedEarly "read_confirmed_early" 2 "etcd #20418"
        "a read is answered once the heartbeat before it is answered"
    LeaseKeptOnTransfer "lease_kept_on_transfer" 2 "TiKV #1593"
        "a leader that hands over goes on to read from its lease"
    LeaseTooLong "lease_too_long" 1 ""
        "a leader's lease runs for longer than others wait to elect a new one"
    LeaseIgnoresPause "lease_ignores_pause" 1 "TiKV #964"
        "a lease does not run out while the process is paused"
    RemovedNodeServes "removed_node_serves" 1 "RedisRaft #29"
        "a node that was removed goes on to answer reads from its own state"
    ConfigNotRolledBack "config_not_rolled_back" 2 "canonical/raft #250"
        "a configuration stays in effect when its entry is cut off"
    ChangeUnderWay "change_under_way" 1 "Valkey #3926"
        "a change of the members begins before the one before it is committed"
    LearnersCount "learners_count" 1 "RabbitMQ Ra #427"
        "learners count towards majorities"
    ChunksAsTheyCome "chunks_as_they_come" 2 ""
        "the parts of a snapshot are put together as they come, also out of order or twice"
    SnapshotMerged "snapshot_merged" 2 ""
        "a snapshot that a leader sends is laid over the state, and what was deleted is there again"
    AnswersNotInSnapshot "answers_not_in_snapshot" 1 "RedisRaft #568"
        "snapshots have the sessions and not their answers: a request that is repeated is new"
    SkippedBehindSnapshot "skipped_behind_snapshot" 2 ""
        "the entry right behind a snapshot is never applied"
    AppliedInReverse "applied_in_reverse" 2 ""
        "entries that are committed together are applied from the last to the first"
    RepeatAppliedAgain "repeat_applied_again" 1 "SOFAJRaft #1014"
        "a request that a session repeats is applied again"
    ShutdownErrorLies "shutdown_error_lies" 2 ""
        "a node that stops says of the writes in its log that they will never happen"
    NoJitter "no_jitter" 1 ""
        "all nodes wait equally long before they campaign"
    TransferVoteIgnored "transfer_vote_ignored" 1 "etcd 36d7d43"
        "a node that hears its leader ignores the candidate whom that leader has asked to take over"
    NoCheckQuorum "no_check_quorum" 1 "etcd #13527"
        "a leader that is to check its quorum leads on without one"
    ConflictKeepsSuffix "conflict_keeps_suffix" 1 "Raft-Java"
        "a follower replaces the entries that conflict, and keeps those behind them"
    BacktrackStuck "backtrack_stuck" 1 "openraft 6d53aa12"
        "a follower looks only ten entries back for where its log agrees with the leader's"
    TornTailRefused "torn_tail_refused" 1 "etcd #5230"
        "a node takes a write that a crash cut short for corruption, and does not start"
    TornTailAccepted "torn_tail_accepted" 1 ""
        "a last entry that was written in part is taken for a whole one"
    ChecksumIgnored "checksum_ignored" 1 "NATS #7549"
        "the checksums of entries are not looked at"
    CorruptionEndsLog "corruption_ends_log" 1 "NATS #3870"
        "damage in the middle of the log is taken for its end"
    CommitAheadOfLog "commit_ahead_of_log" 1 "etcd #5664"
        "the commit index is stored before the entries, and a start panics where they are missing"
    AppliedNotPersisted "applied_not_persisted" 1 "etcd #14685"
        "a restarted node applies entries again that its stored state already has"
    WipedNodeRejoins "wiped_node_rejoins" 1 "RethinkDB #5289"
        "a node that has lost its disk is taken back under its old name, with its vote"
    PersistOnCommit "persist_on_commit" 1 "Raft-Java"
        "entries go to the disk when they are committed, not before they are acknowledged"
    SecondHeader "second_header" 1 "Raft-Java"
        "a start writes a second header into the log, and the next start takes it for the end"
    SnapshotInPlace "snapshot_in_place" 1 "RedisRaft #654"
        "a snapshot is written over the one before it"
    PurgeBeforeSnapshot "purge_before_snapshot" 1 "etcd #10219"
        "what a snapshot replaces is removed before that snapshot is durable"
    SnapshotNotRestored "snapshot_not_restored" 1 "NuRaft #407"
        "a leader's snapshot takes the place of the log, and the state stays as it was"
    ServesBeforeReplay "serves_before_replay" 1 "RedisRaft #18"
        "a restarted node answers reads before it has applied its log"
    FollowersDoNotApply "followers_do_not_apply" 1 "RedisRaft #14"
        "only the leader applies what is committed"
    ClockInApply "clock_in_apply" 1 "Nomad #13725"
        "sessions live by each node's own clock, not by the time in the log"
    ProposedAgainOnApply "proposed_again_on_apply" 1 "RedisRaft #13"
        "a leader that applies a forwarded write proposes it once more"
    ApplyErrorStalls "apply_error_stalls" 1 "SOFAJRaft #1246"
        "after a command that fails nothing is applied any more"
    SoleVoterReadsEarly "sole_voter_reads_early" 1 "SOFAJRaft #1049"
        "the only voter answers reads after a restart before it has committed anything"
    DirectSwitch "direct_switch" 1 ""
        "any number of voters is changed in one step"
    JointUnionQuorum "joint_union_quorum" 1 "CCF #3948"
        "while the members change, a majority of old and new together decides"
    JointLostOnRestart "joint_lost_on_restart" 1 "etcd e515a67"
        "a node that is restarted in a joint configuration forgets the old half"
    RemovedLeaderCountsItself "removed_leader_counts_itself" 1 "canonical/raft #234"
        "a leader counts itself in a configuration that it is not part of"
    RemovedLeaderStays "removed_leader_stays" 1 "etcd-io/raft #83"
        "a leader that was removed leads on, and serves nobody"
    LeaderLeavesEarly "leader_leaves_early" 1 "etcd #10563"
        "a leader steps down before the configuration without it is committed"
    NoVotersAccepted "no_voters_accepted" 1 ""
        "a leader takes the order to leave no voter at all"
    CasResultGuessed "cas_result_guessed" 1 ""
        "a compare-and-set that is committed is said to have succeeded"
    DedupInLeaderMemory "dedup_in_leader_memory" 1 "Curvine #676"
        "only the leader's memory tells that a request is a repeated one"
    TransactionSplit "transaction_split" 1 "RedisRaft #27"
        "a node forwards the operations of a transaction one by one"
    DroppedResponder "dropped_responder" 1 "openraft 43dd8b6f"
        "a client whose entry was cut from the log never gets an answer"
}
