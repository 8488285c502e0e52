"""Tests Voter, the Raft server that demonstrates RequestVote in docs/course/requirements.md."""

import pytest

from kvcluster.native.voter import Vote, Voter


def test_stale_term_is_rejected() -> None:
    voter = Voter(term=5)
    assert voter.request_vote(1, term=4) == Vote(False, "stale term")
    assert (voter.hard_state.current_term, voter.hard_state.voted_for) == (5, 0)


def test_one_vote_per_term() -> None:
    voter = Voter(term=5)
    assert str(voter.request_vote(1, term=5)) == "granted"
    assert str(voter.request_vote(3, term=5)) == "refused: already voted in this term"


def test_vote_survives_restart() -> None:
    voter = Voter()
    assert voter.request_vote(3, term=1).granted
    voter.restart()
    assert not voter.request_vote(1, term=1).granted
    assert voter.request_vote(3, term=1).granted


@pytest.mark.parametrize(("last_log", "granted"), [((4, 2), False), ((4, 3), True), ((5, 1), True)])
def test_vote_requires_up_to_date_log(last_log: tuple[int, int], granted: bool) -> None:
    voter = Voter(term=4, log=[1, 1, 4])
    assert voter.request_vote(1, term=5, last_log=last_log).granted is granted


@pytest.mark.parametrize("candidate", [0, 2, 4])
def test_invalid_candidate_is_rejected(candidate: int) -> None:
    with pytest.raises(ValueError, match="must be 1 or 3"):
        Voter().request_vote(candidate, term=1)
