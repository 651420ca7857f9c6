//! The catalogue of seeded defects.

/// Declares [`SeededDefect`] from rows of variant, name, tier, origin and summary.
macro_rules! defects {
    ($($variant:ident $name:literal $tier:literal $origin:literal $summary:literal)*) => {
        /// A bug that can be enabled in the bundled node.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[non_exhaustive]
        pub enum SeededDefect {
            $(#[doc = $summary] $variant,)*
        }

        impl SeededDefect {
            /// All defects, in declaration order.
            pub const ALL: &[Self] = &[$(Self::$variant,)*];

            /// Returns the defect's name, as used on the command line, in the node's status and in
            /// reports.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self { $(Self::$variant => $name,)* }
            }

            /// Returns a one-line description of the bug.
            #[must_use]
            pub const fn summary(self) -> &'static str {
                match self { $(Self::$variant => $summary,)* }
            }

            /// Returns 1 if common faults or a short scenario are known to expose the defect, and 2
            /// otherwise.
            #[must_use]
            pub const fn tier(self) -> u8 {
                match self { $(Self::$variant => $tier,)* }
            }

            /// Returns a real system that had this bug, with the issue or commit if known. Returns
            /// `None` for a textbook bug.
            #[must_use]
            pub const fn origin(self) -> Option<&'static str> {
                let origin = match self { $(Self::$variant => $origin,)* };
                if origin.is_empty() { None } else { Some(origin) }
            }
        }
    };
}

// The first seven rows must be in the order of `Defect`'s variants, which convert by position.
defects! {
    ReadLeaderLocal "read_leader_local" 1 "etcd #741"
        "the leader serves reads from its local state without confirming its leadership"
    AckOnAppend "ack_on_append" 1 ""
        "the leader acknowledges a write when it appends it, before it is committed"
    CommitPriorTerm "commit_prior_term" 2 "LogCabin #44"
        "the leader commits entries from earlier terms by counting replicas"
    ConfchangeNoNoop "confchange_no_noop" 2 "jgroups-raft #38"
        "the leader starts a membership change before it has committed an entry in its term"
    ConfCampaignUnapplied "conf_campaign_unapplied" 2 "etcd #12134"
        "a node campaigns before it has applied a committed membership change"
    NoLogCheckInVote "no_log_check_in_vote" 1 "jgroups-raft #14"
        "a node votes for a candidate whose log is less up to date than its own"
    NoStaleTermNudge "no_stale_term_nudge" 1 "etcd #5468"
        "a node with a higher term cannot rejoin, because it ignores a stale leader"
    VoteNotPersisted "vote_not_persisted" 2 "akka-raft #56"
        "a node loses its vote on restart and can vote twice in the same term"
    TermNotPersisted "term_not_persisted" 1 ""
        "a node restarts in the term of its last log entry instead of its current term"
    VoteForEverybody "vote_for_everybody" 2 ""
        "a node grants its vote to several candidates in the same term"
    VoteClearedOnStepDown "vote_cleared_on_step_down" 2 "Hazelcast #16643"
        "a candidate clears its vote when it steps down and can vote twice in the same term"
    VoteBeforeFsync "vote_before_fsync" 2 "SOFAJRaft #1245"
        "a node sends a vote before it has persisted it"
    LogCheckIndexOnly "log_check_index_only" 2 "noraft #22"
        "a voter compares logs by length only and ignores the term of the last entry"
    LogCheckEachPart "log_check_each_part" 2 "openraft a48a3282"
        "a voter requires both the last index and the last term to be at least its own"
    StaleVoteCounted "stale_vote_counted" 2 "little-raft #44"
        "a candidate counts votes from an earlier term"
    PreVoteSilentOnStale "pre_vote_silent_on_stale" 1 "etcd #8501"
        "a node ignores pre-votes with a stale term, so the sender never learns the current term"
    NoPrevTermCheck "no_prev_term_check" 1 ""
        "a follower accepts an append without checking the term of the preceding entry"
    StaleAppendAccepted "stale_append_accepted" 1 "Raft-Java"
        "a follower accepts entries from the leader of an earlier term"
    TruncateOnAnyAppend "truncate_on_any_append" 1 "CCF #5991"
        "a follower truncates its log after the last entry of every append, even a delayed one"
    AckBeyondAppend "ack_beyond_append" 1 "CCF #6001"
        "a follower acknowledges its entire log instead of the prefix that the append matched"
    AckBeforeFsync "ack_before_fsync" 1 "openraft ee460f37"
        "a follower acknowledges entries before it has persisted them"
    CommitWithoutMin "commit_without_min" 1 "Copycat #265"
        "a follower adopts the leader's commit index even beyond the entries known to match"
    HeartbeatCommitBeyondMatch "heartbeat_commit_beyond_match" 1 ""
        "heartbeats carry a commit index beyond the follower's match index"
    MatchFromRefusal "match_from_refusal" 2 "CCF #5325"
        "the leader treats the hint in a rejected append as an acknowledgment"
    MatchOffByOne "match_off_by_one" 1 ""
        "the leader overestimates each follower's match index by one"
    LeaderCountsUnsynced "leader_counts_unsynced" 1 "d-engine #329"
        "the leader counts itself toward the quorum for entries that it has not persisted"
    CommitOnHalf "commit_on_half" 1 ""
        "the leader commits an entry with one replica fewer than a majority"
    ApplyBeforePersist "apply_before_persist" 1 "etcd #14370"
        "a node applies committed entries before it has persisted them"
    ReadAnyLocal "read_any_local" 1 "hraftd #22"
        "every node serves reads immediately from its local state"
    ReadBeforeNoop "read_before_noop" 1 "etcd #7331"
        "a new leader serves reads before it has committed an entry in its term"
    ReadWithoutApply "read_without_apply" 1 ""
        "a node serves a read before it has applied the log up to the read index"
    ReadUnconfirmed "read_unconfirmed" 2 "Consul #54"
        "the leader uses its commit index as the read index without confirming its leadership"
    SnapshotDropsTail "snapshot_drops_tail" 2 "etcd #1763"
        "a follower discards its log for a snapshot whose last entry it already has"
    WaiterByIndexOnly "waiter_by_index_only" 1 "Redpanda #3003"
        "a client gets the result of the entry at its log index, even if another write replaced it"
    DefiniteErrorLies "definite_error_lies" 1 "RedisRaft #23"
        "a deposed leader reports a definite failure for writes that are already in its log"
    ForwardRetried "forward_retried" 1 "Fluree #1716"
        "a node resends a forwarded write after the connection breaks"
    FsyncNever "fsync_never" 1 "NATS #7564"
        "a node never calls fsync on its log"
    FsyncErrorIgnored "fsync_error_ignored" 1 "CockroachDB #37102"
        "a node treats a failed fsync as successful"
    PageCacheTrusted "page_cache_trusted" 2 ""
        "after a failed fsync, a restarted node trusts data that is only in the page cache"
    NamesNeverSynced "names_never_synced" 1 "SOFAJRaft #480"
        "a node calls fsync on new files but never on their directories"
    VoteByTermAndIndex "vote_by_term_and_index" 1 "Raft-Java"
        "a voter compares the candidate's term with the last index of its own log"
    VoteWhileLed "vote_while_led" 1 "LogCabin #56"
        "a node grants votes and pre-votes while it is still in contact with the leader"
    VoteOnHalf "vote_on_half" 2 ""
        "a candidate becomes the leader with one vote fewer than a majority"
    PreVoteRaisesTerm "pre_vote_raises_term" 2 ""
        "a pre-vote request raises the receiver's term, which deposes the leader"
    StaleAckCounted "stale_ack_counted" 2 "MongoDB SERVER-16570"
        "the leader counts acknowledgments from earlier terms"
    HeartbeatIsAck "heartbeat_is_ack" 2 ""
        "the leader treats a heartbeat response as an acknowledgment of its entire log"
    ReadConfirmedEarly "read_confirmed_early" 2 "etcd #20418"
        "the leader confirms a read with responses to a heartbeat sent before the read arrived"
    LeaseKeptOnTransfer "lease_kept_on_transfer" 2 "TiKV #1593"
        "the leader keeps serving lease reads during a leadership transfer"
    LeaseTooLong "lease_too_long" 1 ""
        "the leader's lease lasts longer than the election timeout"
    LeaseIgnoresPause "lease_ignores_pause" 1 "TiKV #964"
        "the leader's lease does not expire while the process is paused"
    RemovedNodeServes "removed_node_serves" 1 "RedisRaft #29"
        "a removed node keeps serving reads from its local state"
    ConfigNotRolledBack "config_not_rolled_back" 2 "canonical/raft #250"
        "a configuration stays in effect after its log entry is truncated"
    ChangeUnderWay "change_under_way" 1 "Valkey #3926"
        "the leader starts a membership change before the previous one is committed"
    LearnersCount "learners_count" 1 "RabbitMQ Ra #427"
        "learners count toward quorums"
    ChunksAsTheyCome "chunks_as_they_come" 2 ""
        "a follower assembles snapshot chunks in arrival order, even if reordered or duplicated"
    SnapshotMerged "snapshot_merged" 2 ""
        "a follower merges the leader's snapshot into its state, so deleted keys reappear"
    AnswersNotInSnapshot "answers_not_in_snapshot" 1 "RedisRaft #568"
        "snapshots omit the cached responses of sessions, so a retried request is applied again"
    SkippedBehindSnapshot "skipped_behind_snapshot" 2 ""
        "a node never applies the first entry after a snapshot"
    AppliedInReverse "applied_in_reverse" 2 ""
        "a node applies each batch of committed entries in reverse order"
    RepeatAppliedAgain "repeat_applied_again" 1 "SOFAJRaft #1014"
        "a request that a client session retries is applied twice"
    ShutdownErrorLies "shutdown_error_lies" 2 ""
        "a node that shuts down reports a definite failure for writes that are already in its log"
    NoJitter "no_jitter" 1 ""
        "election timeouts are not randomized"
    TransferVoteIgnored "transfer_vote_ignored" 1 "etcd 36d7d43"
        "a node in contact with the leader ignores the vote request of a leadership transfer"
    NoCheckQuorum "no_check_quorum" 1 "etcd #13527"
        "the leader does not step down after losing its quorum, although check-quorum is enabled"
    ConflictKeepsSuffix "conflict_keeps_suffix" 1 "Raft-Java"
        "a follower overwrites conflicting entries but keeps the stale entries after them"
    BacktrackStuck "backtrack_stuck" 1 "openraft 6d53aa12"
        "a follower searches only its last ten entries for a match with the leader's log"
    TornTailRefused "torn_tail_refused" 1 "etcd #5230"
        "a node treats a torn write at the end of its log as corruption and fails to start"
    TornTailAccepted "torn_tail_accepted" 1 ""
        "a node accepts a partially written last entry as complete"
    ChecksumIgnored "checksum_ignored" 1 "NATS #7549"
        "a node does not verify the checksums of log entries"
    CorruptionEndsLog "corruption_ends_log" 1 "NATS #3870"
        "a node treats corruption in the middle of its log as the end of the log"
    CommitAheadOfLog "commit_ahead_of_log" 1 "etcd #5664"
        "a node persists the commit index before its entries and panics on restart if they are lost"
    AppliedNotPersisted "applied_not_persisted" 1 "etcd #14685"
        "a restarted node reapplies entries that its stored state already includes"
    WipedNodeRejoins "wiped_node_rejoins" 1 "RethinkDB #5289"
        "a node that lost its disk rejoins as a voter under its old ID"
    PersistOnCommit "persist_on_commit" 1 "Raft-Java"
        "a node persists entries when they are committed instead of before it acknowledges them"
    SecondHeader "second_header" 1 "Raft-Java"
        "a restart writes a second log header, which the next restart treats as the end of the log"
    SnapshotInPlace "snapshot_in_place" 1 "RedisRaft #654"
        "a node overwrites its previous snapshot in place"
    PurgeBeforeSnapshot "purge_before_snapshot" 1 "etcd #10219"
        "a node deletes the data that a snapshot replaces before the snapshot is durable"
    SnapshotNotRestored "snapshot_not_restored" 1 "NuRaft #407"
        "a follower replaces its log with the leader's snapshot but keeps its old state machine"
    ServesBeforeReplay "serves_before_replay" 1 "RedisRaft #18"
        "a restarted node serves reads before it has replayed its log"
    FollowersDoNotApply "followers_do_not_apply" 1 "RedisRaft #14"
        "only the leader applies committed entries"
    ClockInApply "clock_in_apply" 1 "Nomad #13725"
        "sessions expire by each node's local clock instead of the timestamps in the log"
    ProposedAgainOnApply "proposed_again_on_apply" 1 "RedisRaft #13"
        "the leader proposes a forwarded write again when it applies it"
    ApplyErrorStalls "apply_error_stalls" 1 "SOFAJRaft #1246"
        "a node stops applying entries after a command fails"
    SoleVoterReadsEarly "sole_voter_reads_early" 1 "SOFAJRaft #1049"
        "a sole voter serves reads after a restart before it has committed an entry"
    DirectSwitch "direct_switch" 1 ""
        "the leader changes any number of voters in one step, without joint consensus"
    JointUnionQuorum "joint_union_quorum" 1 "CCF #3948"
        "joint consensus uses one majority of all old and new voters instead of a majority of each"
    JointLostOnRestart "joint_lost_on_restart" 1 "etcd e515a67"
        "a node that restarts during joint consensus loses the old configuration"
    RemovedLeaderCountsItself "removed_leader_counts_itself" 1 "canonical/raft #234"
        "the leader counts itself toward the quorum of a configuration that excludes it"
    RemovedLeaderStays "removed_leader_stays" 1 "etcd-io/raft #83"
        "a removed leader never steps down, although it serves no requests"
    LeaderLeavesEarly "leader_leaves_early" 1 "etcd #10563"
        "the leader steps down before its own removal is committed"
    NoVotersAccepted "no_voters_accepted" 1 ""
        "the leader accepts a membership change that removes all voters"
    CasResultGuessed "cas_result_guessed" 1 ""
        "every committed compare-and-set is reported as successful, even if the comparison failed"
    DedupInLeaderMemory "dedup_in_leader_memory" 1 "Curvine #676"
        "retried requests are deduplicated only in the leader's memory"
    TransactionSplit "transaction_split" 1 "RedisRaft #27"
        "a node forwards the operations of a transaction one at a time, which breaks atomicity"
    DroppedResponder "dropped_responder" 1 "openraft 43dd8b6f"
        "a client whose entry is truncated from the log never gets a response"
}
