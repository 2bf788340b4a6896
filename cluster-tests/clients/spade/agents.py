"""Two agents with SPADE's defaults: each tries to register, is refused, and logs in. Then one writes to the other."""

import asyncio
import sys

import spade
from spade.agent import Agent
from spade.behaviour import OneShotBehaviour
from spade.message import Message

TEXT = "The price is 12."
received: list[str] = []


class Send(OneShotBehaviour):
    async def run(self) -> None:
        await self.send(Message(to="receiver@localhost", body=TEXT, metadata={"performative": "inform"}))


class Receive(OneShotBehaviour):
    async def run(self) -> None:
        if message := await self.receive(timeout=60):
            received.append(message.body)


async def talk() -> None:
    receiving = Receive()
    for name, behaviour in [("receiver", receiving), ("sender", Send())]:
        agent = Agent(f"{name}@localhost", "secret")
        # Agents that SPADE knows in its own process would get their messages without the server.
        agent.container.unregister(str(agent.jid))
        agent.add_behaviour(behaviour)
        await asyncio.wait_for(agent.start(), 60)
    await receiving.join()


spade.run(talk())
sys.exit(None if received == [TEXT] else f"the receiver got {received}")
