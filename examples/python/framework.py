"""Speaks the wire protocol of docs/integrations/frameworks.md. It needs nats-py."""

import asyncio
import json
import os
import uuid

import nats

FRAMEWORK_ID = "sleepers"  # unique; resubscribing with it takes over the tasks
WAITING = ["sleeper-1", "sleeper-2", "sleeper-3"]
RUNNING = set()  # launched, without a final update yet
ENDS = {"TASK_FINISHED", "TASK_FAILED", "TASK_KILLED", "TASK_ERROR", "TASK_LOST"}


class Lost(Exception):
    """Subscribe again: the leader has changed, or something is missing."""


class Framework:
    def __init__(self, nc):
        self.nc = nc
        self.events = asyncio.Queue()
        self.expected = 1

    async def ask(self, call):
        try:
            message = await self.nc.request("mz.framework.call", json.dumps(call).encode(), timeout=5)
        except nats.errors.NoRespondersError:
            raise Lost("no master leads")
        except nats.errors.TimeoutError:
            raise Lost("no answer")
        answer = json.loads(message.data)
        if "error" in answer:
            if answer["error"]["code"] in ("NOT_SUBSCRIBED", "NOT_LEADER", "UNAVAILABLE"):
                raise Lost(answer["error"]["message"])
            raise RuntimeError(answer["error"])
        return answer

    async def call(self, kind, **body):
        return await self.ask({"type": kind, **self.subscription, **body})

    async def subscribe(self):
        inbox = self.nc.new_inbox()
        self.listening = await self.nc.subscribe(inbox, cb=self.receive)
        info = {"user": "", "name": "sleepers", "id": {"value": FRAMEWORK_ID}, "failover_timeout": 600}
        self.subscription = await self.ask({
            "type": "SUBSCRIBE",
            "framework_id": {"value": FRAMEWORK_ID},
            "subscribe": {"framework_info": info},
            "events": inbox,
        })

    async def receive(self, message):
        event = json.loads(message.data)
        if event["sequence"] != self.expected:
            event = {"type": "MISSING"}  # the one before it
        self.expected += 1
        if event["type"] == "HEARTBEAT":
            await message.respond(b"")
        await self.events.put(event)

    async def next_event(self):
        try:
            event = await asyncio.wait_for(self.events.get(), timeout=6)  # three heartbeats
        except asyncio.TimeoutError:
            raise Lost("no heartbeat")
        if event["type"] == "MISSING":
            raise Lost("an event is missing")
        return event

    async def take_offer(self, offer):
        cpus = sum(r["scalar"]["value"] for r in offer["resources"] if r["name"] == "cpus")
        tasks = []
        while WAITING and cpus >= 0.1:
            cpus -= 0.1
            name = WAITING.pop()
            task_id = f"{name}-{uuid.uuid4().hex[:8]}"  # never used before
            RUNNING.add(task_id)
            tasks.append({
                "name": name,
                "task_id": {"value": task_id},
                "agent_id": offer["agent_id"],
                "resources": [
                    {"name": "cpus", "type": "SCALAR", "scalar": {"value": 0.1}},
                    {"name": "mem", "type": "SCALAR", "scalar": {"value": 32}},
                ],
                "command": {"value": "sleep 2; echo done"},
            })
        await self.call("ACCEPT", accept={
            "offer_ids": [offer["id"]],
            "operations": [{"type": "LAUNCH", "launch": {"task_infos": tasks}}],
        })


async def run(framework):
    """One subscription, until all tasks have ended."""
    await framework.subscribe()
    if RUNNING:  # reconcile; the results arrive as UPDATE events
        tasks = [{"task_id": {"value": task_id}} for task_id in RUNNING]
        await framework.call("RECONCILE", reconcile={"tasks": tasks})
    while WAITING or RUNNING:
        event = await framework.next_event()
        if event["type"] == "OFFERS":
            for offer in event["offers"]["offers"]:
                await framework.take_offer(offer)
        elif event["type"] == "UPDATE":
            status = event["update"]["status"]
            print(status["task_id"]["value"], status["state"], flush=True)
            if "uuid" in status:
                await framework.call("ACKNOWLEDGE", acknowledge={
                    "task_id": status["task_id"], "agent_id": status["agent_id"], "uuid": status["uuid"],
                })
            if status["state"] in ENDS:
                RUNNING.discard(status["task_id"]["value"])
        elif event["type"] == "ERROR":
            raise RuntimeError(event["error"]["message"])
    await framework.call("TEARDOWN")


async def main():
    login = {"user": os.getenv("NATS_USER"), "password": os.getenv("NATS_PASSWORD")}
    nc = await nats.connect("nats://127.0.0.1:4222", max_reconnect_attempts=-1, **login)
    while True:
        framework = Framework(nc)
        try:
            return await run(framework)
        except Lost as why:
            print("subscribing again:", why)
            await framework.listening.unsubscribe()
            await asyncio.sleep(0.5)


asyncio.run(main())
