"""The Raft core bindings: elections, voting rules and log replication."""

import pytest

from kvcluster.native.raft import (
    AppendEntries,
    AppendReply,
    Applied,
    Bench,
    Compact,
    Config,
    Configuration,
    ConfigurationMember,
    Core,
    Effects,
    Entry,
    EntryId,
    EntryKind,
    HardState,
    MemberRole,
    Message,
    PeerLost,
    Persisted,
    Propose,
    ProposeItem,
    ReadRequest,
    Receive,
    RequestVote,
    Role,
    Tick,
    TraceKind,
    TransferLeadership,
    VoteReply,
    new_core,
    voters,
)

LATER_US = 1_000_000  # Longer than any election timeout.


def server(*, term: int = 0, entries: tuple[Entry, ...] = ()) -> Core:
    """Returns server 1 of 3, with the given persisted term and log."""
    return new_core(1, members=[1, 2, 3], hard_state=HardState(term), entries=entries)


def request_vote(core: Core, candidate: int, *, term: int, last_log: EntryId) -> VoteReply:
    """Delivers a RequestVote, acknowledges any disk write and returns the reply."""
    request = Message(candidate, 1, term, RequestVote(last_log))
    effects = core.step(0, Receive(request))
    replies = list(effects.messages_now)
    if effects.persist is not None:
        replies += effects.persist.messages
        core.step(0, Persisted(effects.persist.sequence))
    (reply,) = replies
    assert isinstance(reply.body, VoteReply)
    assert reply.to == candidate
    return reply.body


def rejection_reasons(effects: Effects) -> list[str]:
    return [event.detail for event in effects.trace if event.kind is TraceKind.VOTE_REFUSED]


# --- vote rules (dissertation, 3.4, 3.6.1) ---


def test_vote_request_with_lower_term_is_rejected() -> None:
    core = server(term=5)
    reply = request_vote(core, 2, term=4, last_log=EntryId(4, 10))
    assert not reply.granted
    assert core.status().voted_for == 0
    assert core.status().term == 5


def test_one_vote_per_term() -> None:
    core = server()
    assert request_vote(core, 2, term=1, last_log=EntryId(0, 0)).granted
    assert not request_vote(core, 3, term=1, last_log=EntryId(0, 0)).granted
    assert core.status().voted_for == 2


def test_repeated_vote_request_is_granted() -> None:
    core = server()
    assert request_vote(core, 2, term=1, last_log=EntryId(0, 0)).granted
    assert request_vote(core, 2, term=1, last_log=EntryId(0, 0)).granted


def test_server_votes_again_in_newer_term() -> None:
    core = server()
    assert request_vote(core, 2, term=1, last_log=EntryId(0, 0)).granted
    assert request_vote(core, 3, term=2, last_log=EntryId(0, 0)).granted
    assert core.status().voted_for == 3


@pytest.mark.parametrize(
    ("last_log", "granted"),
    [
        (EntryId(1, 9), False),  # longer, but with an older last term
        (EntryId(2, 1), False),  # shorter
        (EntryId(2, 2), True),  # equal
        (EntryId(2, 3), True),  # longer
        (EntryId(3, 1), True),  # newer last term
    ],
)
def test_vote_requires_up_to_date_log(last_log: EntryId, granted: bool) -> None:
    core = server(term=3, entries=(Entry(1, 1), Entry(2, 2)))
    assert request_vote(core, 2, term=4, last_log=last_log).granted is granted


def test_vote_is_persisted_before_reply() -> None:
    core = server()
    effects = core.step(0, Receive(Message(2, 1, 1, RequestVote(EntryId(0, 0)))))
    assert effects.messages_now == ()
    assert effects.persist is not None
    assert effects.persist.hard_state == HardState(1, 2)
    (reply,) = effects.persist.messages
    assert reply.body == VoteReply(granted=True, for_term=1)


def test_vote_rejection_traces_reason() -> None:
    core = server(term=3, entries=(Entry(3, 1),))
    effects = core.step(0, Receive(Message(2, 1, 4, RequestVote(EntryId(2, 9)))))
    assert rejection_reasons(effects) == ["candidate's log is behind"]


# --- an election, message by message ---


def test_election_can_be_stepped_message_by_message() -> None:
    bench = Bench()
    bench.tick(1)
    assert bench.cores[1].status().role is Role.PRE_CANDIDATE

    request = bench.network[0]
    assert request == Message(1, 2, 1, RequestVote(EntryId(0, 0), pre_vote=True))
    bench.deliver(request)
    pre_vote_reply = bench.network[-1]
    assert pre_vote_reply == Message(2, 1, 0, VoteReply(pre_vote=True, granted=True, for_term=1))
    bench.deliver(pre_vote_reply)
    assert bench.cores[1].status().role is Role.CANDIDATE
    bench.drop(lambda message: True)

    # The candidate persists its own vote before it sends requests.
    bench.sync(1)
    assert [message.body for message in bench.network] == [RequestVote(EntryId(0, 0))] * 2
    bench.deliver(bench.network[0])
    assert bench.leader() == 0
    bench.sync(2)
    bench.deliver(bench.network[-1])
    assert bench.leader() == 1
    assert bench.cores[1].status().term == 1


def test_commit_requires_durable_quorum() -> None:
    bench = Bench()
    bench.elect(1)
    proposed = bench.propose(1, b"x")
    assert proposed.accepted
    appends = [message for message in bench.network if isinstance(message.body, AppendEntries)]
    bench.deliver(appends[0])
    assert bench.cores[1].status().commit_index < proposed.first
    bench.run_until_idle()
    assert [entry.payload for entry in bench.applied[1]] == [b"", b"x"]
    assert bench.applied[1] == bench.applied[2] == bench.applied[3]


def test_committed_entries_are_paginated() -> None:
    bench = Bench([1], configs={1: Config(1, max_committed_per_step=2)})
    bench.tick(1)
    bench.run_until_idle()
    bench.propose(1, *(b"%d" % number for number in range(5)))
    (batch,) = bench.disks[1]
    effects = bench.cores[1].step(bench.now_us, Persisted(batch.sequence))
    assert [entry.payload for entry in effects.committed] == [b"0", b"1"]
    assert effects.next_deadline_us == bench.now_us


def test_follower_rejects_proposals() -> None:
    bench = Bench()
    bench.elect(1)
    assert not bench.propose(2, b"x").accepted


def test_read_is_confirmed_by_next_heartbeat_round() -> None:
    bench = Bench()
    bench.elect(1)
    effects = bench.step(1, ReadRequest(7))
    assert effects.reads == ()
    bench.sync(2)
    bench.deliver(bench.network[0])
    reply = next(message for message in bench.network if message.to == 1)
    confirmed = bench.deliver(reply)
    assert [(read.id, read.confirmed) for read in confirmed.reads] == [(7, True)]


def test_follower_does_not_confirm_reads() -> None:
    bench = Bench()
    bench.elect(1)
    (outcome,) = bench.step(2, ReadRequest(7)).reads
    assert not outcome.confirmed


# --- leader changes ---


def test_leader_steps_down_on_higher_term() -> None:
    bench = Bench()
    bench.elect(1)
    # Server 1 is partitioned. Server 2 wins the next term with the vote of server 3.
    bench.step(2, PeerLost(1))
    bench.step(3, PeerLost(1))
    bench.tick(2)
    while bench.leader() != 2:
        bench.sync(2)
        bench.sync(3)
        bench.drop(lambda message: 1 in (message.from_, message.to))
        bench.deliver(bench.network[0])
    assert bench.cores[1].status().role is Role.LEADER
    assert bench.cores[1].status().term == 1

    heartbeat = Message(2, 1, 2, AppendEntries())
    effects = bench.step(1, Receive(heartbeat))
    status = bench.cores[1].status()
    assert (status.role, status.term, status.leader) == (Role.FOLLOWER, 2, 2)
    assert TraceKind.STEPPED_DOWN in {event.kind for event in effects.trace}


def test_leader_steps_down_without_quorum() -> None:
    bench = Bench()
    bench.elect(1)
    for _ in range(100):
        bench.tick(1)
        bench.drop(lambda message: True)
        if bench.leader() == 0:
            break
    assert bench.cores[1].status().role is Role.FOLLOWER
    assert any(step.trace.detail == "lost contact with a quorum" for step in bench.trace_log)


def test_new_leader_overwrites_uncommitted_entries() -> None:
    bench = Bench()
    bench.elect(1)
    bench.propose(1, b"lost")
    bench.drop(lambda message: True)
    bench.sync(1)
    bench.drop(lambda message: True)
    bench.elect(2)
    bench.propose(2, b"kept")
    bench.run_until_idle()
    payloads = [entry.payload for entry in bench.applied[2] if entry.kind is EntryKind.COMMAND]
    assert payloads == [b"kept"]
    assert bench.applied[1] == bench.applied[2] == bench.applied[3]


def test_leadership_transfer() -> None:
    bench = Bench()
    bench.elect(1)
    bench.step(1, TransferLeadership(3))
    bench.run_until_idle()
    assert bench.leader() == 3


def test_leader_tracks_match_index() -> None:
    bench = Bench()
    bench.elect(1)
    bench.propose(1, b"x")
    bench.run_until_idle()
    peers = bench.cores[1].status().peers
    assert [(peer.id, peer.match_index) for peer in peers] == [(2, 2), (3, 2)]


def test_election_trace_format() -> None:
    bench = Bench()
    bench.elect(1)
    trace = "\n".join(map(str, bench.trace_log))
    assert "server 1  term 1  became leader" in trace
    assert "server 2  term 1  vote granted 1 (vote)" in trace


# --- determinism ---


def test_effects_are_deterministic() -> None:
    def run(seed: int) -> list[Effects]:
        core = new_core(1, members=[1, 2, 3], seed=seed)
        effects = [core.step(0, Tick())]
        for _ in range(5):
            effects.append(core.step(core.next_deadline_us, Tick()))
        return effects

    assert run(3) == run(3)
    assert run(3) != run(4)


def test_election_timeouts_are_within_range() -> None:
    config = Config(
        1,
        election_timeout_min_us=5_000_000,
        election_timeout_max_us=8_000_000,
        heartbeat_interval_us=2_000_000,
    )
    deadlines = {
        new_core(1, members=[1, 2], seed=seed, config=config).next_deadline_us for seed in range(50)
    }
    assert len(deadlines) > 10
    assert all(5_000_000 <= deadline <= 8_000_000 for deadline in deadlines)


# --- values ---


def test_values_are_equal_by_type_and_fields() -> None:
    assert EntryId(2, 3) == EntryId(term=2, index=3)
    assert EntryId(2, 3) != EntryId(2, 4)
    persisted: object = Persisted(1)
    assert persisted != Applied(1)
    assert hash(EntryId(2, 3)) == hash(EntryId(2, 3))


def test_entry_ids_order_by_term_then_index() -> None:
    assert EntryId(1, 9) < EntryId(2, 1) < EntryId(2, 2)


def test_values_are_immutable() -> None:
    entry = Entry(1, 1, EntryKind.COMMAND, b"x")
    with pytest.raises(AttributeError):
        entry.payload = b"y"  # type: ignore[misc]
    append = AppendEntries(entries=(entry,))
    assert isinstance(append.entries, tuple)
    with pytest.raises(AttributeError):
        append.unknown = ()  # type: ignore[attr-defined]


def test_indexing_a_nested_field_copies_nothing() -> None:
    message = Message(1, 2, 1, AppendEntries(entries=(Entry(1, 1, EntryKind.COMMAND, b"x"),)))
    assert isinstance(message.body, AppendEntries)
    assert message.body.entries[0] is message.body.entries[0]


def test_repr_lists_fields() -> None:
    text = repr(Message(1, 2, 3, AppendReply(success=True, index=4)))
    assert text == (
        "Message(from_=1, to=2, term=3, body=AppendReply(success=True, index=4, "
        "hint=EntryId(term=0, index=0), read_round=0, lease_duration_us=0, storage_full=False))"
    )


def test_messages_support_pattern_matching() -> None:
    match Message(1, 2, 3, VoteReply(granted=True, for_term=3)):
        case Message(body=VoteReply(granted=True, for_term=term)):
            assert term == 3
        case _:
            pytest.fail("the pattern did not match")


def test_configuration_round_trip() -> None:
    members = (
        ConfigurationMember(1, address="a:1"),
        ConfigurationMember(4, MemberRole.LEARNER, bytes(range(16)), "b:2"),
    )
    configuration = Configuration(members)
    assert Configuration.decode(configuration.encode()) == configuration
    assert (configuration.voter_count, configuration.quorum) == (1, 1)


# --- misuse raises an exception instead of aborting the process ---


@pytest.mark.parametrize(
    ("event", "message"),
    [
        (Persisted(1), "has been issued"),
        (Applied(1), "committed"),
        (Compact(1), "applied"),
        (Propose((ProposeItem(b"junk", EntryKind.CONFIGURATION),)), "configuration"),
        (Propose((ProposeItem(voters([1, 2]).encode(), EntryKind.CONFIGURATION),)), "voters"),
    ],
)
def test_invalid_event_is_rejected(event: Propose, message: str) -> None:
    core = server()
    before = core.status()
    with pytest.raises(ValueError, match=message):
        core.step(0, event)
    assert core.status() == before


def test_decreasing_time_is_rejected() -> None:
    core = server()
    core.step(LATER_US, PeerLost(2))
    with pytest.raises(ValueError, match="now_us must not decrease"):
        core.step(LATER_US - 1, Tick())


def test_second_leader_of_term_is_rejected() -> None:
    core = server()
    core.step(0, Receive(Message(2, 1, 1, AppendEntries())))
    with pytest.raises(ValueError, match="already has a different leader"):
        core.step(0, Receive(Message(3, 1, 1, AppendEntries())))


def test_leader_missing_committed_entry_is_rejected() -> None:
    bench = Bench()
    bench.elect(1)
    bench.propose(1, b"x")
    bench.run_until_idle()
    bench.tick(1)
    bench.run_until_idle()
    with pytest.raises(ValueError, match="committed"):
        bench.step(2, Receive(Message(3, 2, 9, AppendEntries(EntryId(5, 2)))))
    with pytest.raises(ValueError, match="committed"):
        other = Entry(9, 2, EntryKind.COMMAND, b"y")
        bench.step(2, Receive(Message(3, 2, 9, AppendEntries(EntryId(1, 1), entries=(other,)))))


def test_conflict_with_compacted_entry_is_rejected() -> None:
    bench = Bench(configs={2: Config(2, retained_log_bytes=0)})
    bench.elect(1)
    bench.propose(1, b"x", b"y")
    bench.run_until_idle()
    bench.tick(1)
    bench.run_until_idle()
    applied = bench.cores[2].status().applied
    effects = bench.step(2, Compact(applied))
    assert effects.log_compacted == applied
    with pytest.raises(ValueError, match="committed"):
        bench.step(2, Receive(Message(3, 2, 9, AppendEntries(EntryId(5, applied)))))
    bench.propose(1, b"z")
    bench.run_until_idle()
    assert bench.applied[2][-1].payload == b"z"


@pytest.mark.parametrize(
    ("config", "message"),
    [
        (Config(0), "self"),
        (Config(1, heartbeat_interval_us=150_000), "shorter"),
        (Config(1, heartbeat_interval_us=0), "positive"),
        (Config(1, election_timeout_min_us=400_000), "longer"),
        (Config(1, election_timeout_max_us=-1), "duration"),
        (Config(1, max_committed_per_step=0), "max_committed_per_step"),
    ],
)
def test_invalid_config_is_rejected(config: Config, message: str) -> None:
    with pytest.raises(ValueError, match=message):
        new_core(1, members=[1, 2, 3], config=config)


@pytest.mark.parametrize(
    ("entries", "message"),
    [
        ((Entry(1, 2),), "gaps"),
        ((Entry(2, 1), Entry(1, 2)), "terms"),
        ((Entry(9, 1),), "exceeds the current term"),
        ((Entry(1, 1, EntryKind.CONFIGURATION, b"junk"),), "configuration"),
    ],
)
def test_invalid_log_is_rejected(entries: tuple[Entry, ...], message: str) -> None:
    with pytest.raises(ValueError, match=message):
        server(term=2, entries=entries)


def test_event_of_wrong_type_is_rejected() -> None:
    with pytest.raises(TypeError):
        server().step(0, "tick")  # type: ignore[arg-type]


def test_negative_id_is_rejected() -> None:
    with pytest.raises(TypeError):
        EntryId(-1, 0)
