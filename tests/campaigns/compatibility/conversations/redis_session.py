"""The OpenAI Agents SDK, with a scripted model and the default settings of `RedisSession`."""

import asyncio
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import redis
from agents import Agent, Runner, set_tracing_disabled
from agents.extensions.memory import RedisSession
from agents.testing import ModelCall, ModelStep, ScriptedModel, assistant_message

from tests.campaigns.compatibility.conversations.conversation import Chat, Framework, answer
from tests.campaigns.compatibility.conversations.scenarios import main


def text_of(item: dict[str, Any]) -> str:
    return str(item["content"] if item["role"] == "user" else item["content"][0]["text"])


def respond(call: ModelCall) -> ModelStep:
    *history, question = map(text_of, call.input)
    text = answer(question, len(history))
    return ModelStep([assistant_message(text, item_id=text)])


class SessionChat:
    def __init__(self, loop: asyncio.Runner, session: RedisSession) -> None:
        self._loop, self._session = loop, session

    def send(self, question: str) -> list[str]:
        agent = Agent("assistant", model=ScriptedModel([ModelStep.respond(respond)]))
        self._loop.run(Runner.run(agent, question, session=self._session))
        return []

    def messages(self) -> list[str]:
        return [text_of(item) for item in self._loop.run(self._session.get_items())]

    def checkpoints(self) -> list[str]:
        return []


@contextmanager
def connect(url: str, name: str) -> Iterator[Chat]:
    with asyncio.Runner() as loop:
        session = RedisSession.from_url(name, url=url)
        try:
            yield SessionChat(loop, session)
        finally:
            loop.run(session.close())


if __name__ == "__main__":
    set_tracing_disabled(True)
    main(Framework(connect, (redis.ConnectionError, redis.WatchError), append_command="RPUSH"))
