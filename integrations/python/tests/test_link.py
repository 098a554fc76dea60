"""The link between a pool and a worker, and the channel below it, with losses and no cluster."""

import random
import unittest
from typing import Any

from mesozoo._attachment import Channel
from mesozoo._host.link import Link


class LinkTest(unittest.TestCase):
    def test_delivers_each_message_once_although_connections_break(self) -> None:
        chance = random.Random(1)
        links = (Link(), Link())
        wires = (bytearray(), bytearray())
        sent: tuple[list[Any], ...] = ([], [])
        received: tuple[list[Any], ...] = ([], [])
        for step in range(3000):
            if step == 0 or (step < 2000 and chance.random() < 0.05):
                for link, wire in zip(links, wires, strict=True):
                    link.reset()
                    wire.clear()
            side = chance.randrange(2)
            link, wire = links[side], wires[side]
            if step < 2000 and chance.random() < 0.3:
                sent[side].append(((step,), chance.randbytes(chance.choice([0, 5, 500]))))
                link.send(*sent[side][-1])
            while link.output:
                wire += link.output.popleft()
            count = chance.randrange(600)
            received[side].extend(links[1 - side].receive(bytes(wire[:count])))
            del wire[:count]
        self.assertEqual(received, sent)

    def test_a_channel_repeats_what_is_lost_and_keeps_to_the_window(self) -> None:
        chance = random.Random(1)
        data, arrived, window = chance.randbytes(100_000), bytearray(), 4000
        channel = Channel(1, lambda: None, lambda _: None)
        channel.write([data[:10], data[10:]])
        for _ in range(2000):
            channel.receive({"type": "ack", "upTo": float(len(arrived)), "window": window})
            limit = len(arrived) + window
            while message := channel.take_message(700):
                if message["type"] == "data":
                    self.assertLessEqual(message["offset"] + len(message["data"]), limit)
                    if message["offset"] <= len(arrived) and chance.random() < 0.8:
                        arrived += message["data"][len(arrived) - message["offset"] :]
            channel.tick()
        self.assertEqual(arrived, data)
