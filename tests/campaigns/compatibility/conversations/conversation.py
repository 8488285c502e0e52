"""Records the turns of a conversation, and compares them with what a framework has stored."""

from __future__ import annotations

import threading
from collections import Counter
from collections.abc import Callable
from contextlib import AbstractContextManager
from dataclasses import dataclass, field
from typing import Protocol

from tests.campaigns.compatibility.checks import CheckError


class Chat(Protocol):
    """A framework's client for one conversation. All lists start with the oldest element."""

    def send(self, question: str) -> list[str]:
        """Runs one turn. Returns the IDs of its checkpoints, if the framework has any."""

    def messages(self) -> list[str]: ...

    def checkpoints(self) -> list[str]: ...


@dataclass(frozen=True)
class Framework:
    """How to use an agent framework.

    Attributes:
        connect: opens a chat, given a URL and the name of the conversation.
        errors: the exceptions that a closed connection may cause.
        append_command: the command that stores a duplicate if the client repeats it.
    """

    connect: Callable[[str, str], AbstractContextManager[Chat]]
    errors: tuple[type[Exception], ...]
    append_command: str


def answer(question: str, history_length: int) -> str:
    """Replaces the model. The text shows how many earlier messages the model has received."""
    return f"answer to {question} after {history_length} messages"


@dataclass
class Conversation:
    framework: Framework
    name: str
    acknowledged: list[str] = field(default_factory=list)  # The questions of successful turns.
    checkpoints: list[str] = field(default_factory=list)
    errors: Counter[str] = field(default_factory=Counter)

    def connect(self, url: str) -> AbstractContextManager[Chat]:
        return self.framework.connect(url, self.name)

    def take_turn(self, chat: Chat) -> None:
        """Asks a new question. A turn that fails has an unknown outcome, and is not repeated."""
        question = f"question {len(self.acknowledged) + self.errors.total()}"
        try:
            self.checkpoints += chat.send(question)
        except self.framework.errors as error:
            self.errors[type(error).__name__] += 1
        else:
            self.acknowledged.append(question)

    def run(self, chat: Chat, stop: threading.Event) -> None:
        while not stop.is_set():
            self.take_turn(chat)

    def verify(self, chat: Chat) -> None:
        messages = chat.messages()
        _verify_order("messages", self.acknowledged, messages)
        _verify_order("checkpoints", self.checkpoints, chat.checkpoints())
        for question in self.acknowledged:
            index = messages.index(question)
            expected = [question, answer(question, index)]
            if (stored := messages[index : index + 2]) != expected:
                raise CheckError(f"expected the turn {expected}, but found {stored}")


def _verify_order(what: str, acknowledged: list[str], stored: list[str]) -> None:
    if repeated := [each for each, count in Counter(stored).items() if count > 1]:
        raise CheckError(f"{what} are stored more than once: {repeated}")
    if (found := [each for each in stored if each in acknowledged]) != acknowledged:
        raise CheckError(f"the {what} {acknowledged} were acknowledged, but {found} are stored")
