"""The interactive chat in real terminals, under concurrent load."""

import re
import secrets
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from functools import partial

import pytest

from kvcluster import LocalCluster
from kvcluster.learn.chat.message import decode, room_key
from tests.py.support.clusters import StartCluster
from tests.py.support.effort import sized
from tests.py.support.pty_terminal import Terminal, wait

DURATION_SECONDS = sized(brief=1.0, full=4.0)
BACKGROUND_MESSAGES = sized(brief=100, full=400)


@pytest.fixture
def room() -> str:
    """An unused room name."""
    return f"room-{secrets.token_hex(4)}"


StartChat = Callable[..., Terminal]


@pytest.fixture
def start_chat(room: str) -> Iterator[StartChat]:
    """Starts `kvcluster chat` in a terminal."""
    with ExitStack() as stack:

        def start(address: str, sender: str = "9999") -> Terminal:
            options = ["--nodes", address, "--client-id", sender, "--room", room]
            command = [sys.executable, "-m", "kvcluster", "chat", *options]
            return stack.enter_context(Terminal(command))

        yield start


def has_prompt(terminal: Terminal) -> bool:
    """Whether the prompt and the status line are visible."""
    *_, typed, status = ["", "", *terminal.lines]
    return typed.startswith(">") and " | room " in status


def shows(terminal: Terminal, text: str, times: int = 1) -> bool:
    """Whether the text appears above the prompt at least `times` times."""
    return has_prompt(terminal) and sum(text in line for line in terminal.lines[:-2]) >= times


def messages_in(cluster: LocalCluster, room: str) -> list[str]:
    """Returns the room's stored messages, formatted for display."""
    with cluster.client() as client:
        entries = client.execute_command("XRANGE", room_key(room), "-", "+")
    return [str(decode(entry)) for entry in entries]


def conversation(terminal: Terminal) -> list[str]:
    """Returns the lines above the prompt, excluding notices."""
    return [line for line in terminal.lines[:-2] if not line.startswith("* ")]


def test_screens_show_each_message_once_and_in_order_during_typing(
    shared_cluster: LocalCluster, start_chat: StartChat, room: str
) -> None:
    addresses = zip("abc", shared_cluster.nodes, strict=True)
    terminals = {sender: start_chat(address, sender) for sender, address in addresses}
    all_terminals = list(terminals.values())
    wait(all_terminals, lambda: all(map(has_prompt, all_terminals)))
    typed = {sender: [f"{sender} says {i}" for i in range(20)] for sender in terminals}
    keys = {sender: "".join(f"{line}\r" for line in typed[sender]) for sender in terminals}
    pressed, sent, start = 0, 0, time.monotonic()
    with shared_cluster.client() as client:

        def send_due() -> bool:
            """Sends the keystrokes and background messages that are due."""
            nonlocal pressed, sent
            due = min((time.monotonic() - start) / DURATION_SECONDS, 1.0)
            until = round(due * max(map(len, keys.values())))
            for sender, terminal in terminals.items():
                terminal.press(keys[sender][pressed:until])
            pressed = until
            for number in range(sent, round(due * BACKGROUND_MESSAGES)):
                client.xadd(room_key(room), {"from": "load", "text": f"message {number}"}, "0-*")
            sent = round(due * BACKGROUND_MESSAGES)
            return due == 1.0

        wait(all_terminals, send_due)
    count = BACKGROUND_MESSAGES + sum(map(len, typed.values()))
    wait(
        all_terminals, lambda: all(shows(terminal, f"[seq={count}]") for terminal in all_terminals)
    )
    expected = messages_in(shared_cluster, room)
    assert len(expected) == count
    for terminal in all_terminals:
        assert conversation(terminal) == expected
    for sender, lines in typed.items():
        own = [line.split(": ")[1] for line in expected if f"node_{sender}: " in line]
        assert own == lines


def test_each_pasted_line_is_a_separate_message(
    shared_cluster: LocalCluster, start_chat: StartChat, room: str
) -> None:
    terminal = start_chat(shared_cluster.address(1))
    terminal.wait(partial(has_prompt, terminal))
    terminal.press("first \x1b[200~of all\r\nwith\ta tab\n\nthe rest\x1b[201~")
    terminal.wait(lambda: shows(terminal, "[seq=2]") and terminal.lines[-2] == "> the rest")
    terminal.press(" is typed\r")
    terminal.wait(lambda: shows(terminal, "[seq=3]"))
    messages = ["first of all", "with a tab", "the rest is typed"]
    expected = [f"[seq={seq}] node_9999: {text}" for seq, text in enumerate(messages, start=1)]
    assert conversation(terminal) == expected


@pytest.mark.parametrize("end", ["\x03", "\x04", "/quit\r"], ids=["ctrl-c", "ctrl-d", "quit"])
def test_exiting_shows_the_last_message_and_restores_the_terminal(
    shared_cluster: LocalCluster, start_chat: StartChat, end: str
) -> None:
    terminal = start_chat(shared_cluster.address(2))
    terminal.wait(partial(has_prompt, terminal))
    terminal.press(f"dropped\x03/status\rHello\rBye\r{end}")
    assert terminal.wait_for_exit() == 0
    assert [line for line in terminal.lines if not line.startswith("* ")] == [
        "[seq=1] node_9999: Hello",
        "[seq=2] node_9999: Bye",
    ]
    assert terminal.settings == terminal.settings_before


def test_exit_without_a_quorum_waits_until_a_second_request(
    cluster: LocalCluster, start_chat: StartChat, room: str
) -> None:
    leader = cluster.wait_for_leader()
    others = [node for node in cluster.ids if node != leader]
    waiting, aborting = (
        start_chat(cluster.address(leader), name) for name in ("waiting", "aborting")
    )
    terminals = [waiting, aborting]
    wait(terminals, lambda: all(map(has_prompt, terminals)))
    for node in others:
        cluster.kill(node)
    for terminal in terminals:
        terminal.press("sent without a majority\r")
    pending_status = "no leader | 1 pending | "
    wait(
        terminals,
        lambda: all(terminal.last_line.startswith(pending_status) for terminal in terminals),
    )
    for terminal in terminals:
        terminal.press("\x04")
    wait(
        terminals,
        lambda: all(terminal.last_line.startswith("sending pending") for terminal in terminals),
    )
    aborting.press("\x03")
    assert aborting.wait_for_exit() == 1
    assert aborting.lines[-1] == "kvcluster: exited early: the last message may not be stored"
    assert waiting.process.poll() is None
    for node in others:
        cluster.restart(node)
    assert waiting.wait_for_exit() == 0
    assert any("node_waiting: sent without a majority" in line for line in waiting.lines)


@pytest.mark.parametrize("dead", [1, 2])
def test_the_status_never_shows_a_dead_leader_or_a_mismatched_address(
    start_cluster: StartCluster, start_chat: StartChat, dead: int
) -> None:
    cluster = start_cluster(faults=False)
    leader = cluster.wait_for_leader()
    terminal = start_chat(cluster.address(leader))
    terminal.wait(partial(has_prompt, terminal))
    seen: set[str] = set()

    def saw_status(text: str) -> bool:
        if has_prompt(terminal):
            seen.add(terminal.last_line)
        return any(line.startswith(text) and f"node {leader}" not in line for line in seen)

    for node in [leader, *(node for node in cluster.ids if node != leader)][:dead]:
        cluster.kill(node)
    terminal.wait(lambda: saw_status("leader node " if dead == 1 else "no leader | "))
    matches = [re.search(r"(.*) \| node (\d) at (\S+)", line) for line in seen]
    for match in filter(None, matches):
        assert match[3] == cluster.address(int(match[2]))
        assert int(match[2]) == leader or f"leader node {leader}" not in match[1]


def test_failover_uses_the_given_addresses_if_advertised_ones_are_unreachable(
    start_cluster: StartCluster, start_chat: StartChat
) -> None:
    cluster = start_cluster(faults=False, options={"advertise": "node.invalid"})
    terminal = start_chat(",".join(cluster.nodes))

    def current_address() -> str:
        """Returns the connected node's address, or "" if it reports no leader."""
        found = re.search(r"leader node .*\| node \d at (\S+)", terminal.last_line)
        return found[1] if found else ""

    terminal.wait(partial(has_prompt, terminal))
    for failovers in range(1, 4):
        terminal.wait(current_address)
        home = cluster.nodes.index(current_address()) + 1
        terminal.press(f"message {failovers}\r")
        terminal.wait(partial(shows, terminal, f"[seq={failovers}] node_9999: message {failovers}"))
        cluster.kill(home)
        terminal.wait(partial(shows, terminal, "* reconnected to ", times=failovers))
        cluster.restart(home)
    assert not shows(terminal, "* reconnected to node.invalid")
