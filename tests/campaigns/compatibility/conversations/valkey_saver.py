"""A LangGraph chat graph, with a scripted model and the default settings of `ValkeySaver`."""

from collections.abc import Iterator
from contextlib import contextmanager

import valkey
from langgraph.graph import START, MessagesState, StateGraph
from langgraph_checkpoint_aws import ValkeySaver

from tests.campaigns.compatibility.conversations.conversation import Chat, Framework, answer
from tests.campaigns.compatibility.conversations.scenarios import main


def respond(state: MessagesState) -> dict[str, object]:
    *history, question = state["messages"]
    return {"messages": [("assistant", answer(question.content, len(history)))]}


class GraphChat:
    def __init__(self, saver: ValkeySaver, name: str) -> None:
        builder = StateGraph(MessagesState).add_node(respond).add_edge(START, "respond")
        self._graph = builder.compile(checkpointer=saver)
        self._config = {"configurable": {"thread_id": name}}

    def send(self, question: str) -> list[str]:
        update = {"messages": [("user", question)]}
        events = self._graph.invoke(update, self._config, stream_mode="checkpoints")
        return [event["config"]["configurable"]["checkpoint_id"] for event in events]

    def messages(self) -> list[str]:
        state = self._graph.get_state(self._config)
        return [message.content for message in state.values.get("messages", [])]

    def checkpoints(self) -> list[str]:
        return [each.checkpoint["id"] for each in self._graph.checkpointer.list(self._config)][::-1]


@contextmanager
def connect(url: str, name: str) -> Iterator[Chat]:
    with ValkeySaver.from_conn_string(url) as saver:
        yield GraphChat(saver, name)


if __name__ == "__main__":
    main(Framework(connect, (valkey.ConnectionError,), append_command="LPUSH"))
