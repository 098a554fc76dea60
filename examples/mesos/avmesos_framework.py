"""Runs one command on a terminal with avmesos, as the task `hello`.

    python avmesos_framework.py http://localhost:5050 COMMAND
"""
import getpass
import os
import sys

from avmesos.client import MesosClient

master, command = sys.argv[1:]
client = MesosClient([master], frameworkName="hello", frameworkUser=getpass.getuser())
# The login that `npm start` prints is valid for HTTP too.
if "NATS_USER" in os.environ:
    client.requests_auth = (os.environ["NATS_USER"], os.environ["NATS_PASSWORD"])
waiting = [
    {
        "name": "hello",
        "task_id": {"value": "hello"},
        "command": {"value": command},
        "container": {"type": "MESOS", "tty_info": {}},
        "resources": [
            {"name": "cpus", "type": "SCALAR", "scalar": {"value": 0.1}},
            {"name": "mem", "type": "SCALAR", "scalar": {"value": 64}},
        ],
    }
]


def offered(offers):
    for offer in offers:
        if waiting:
            offer.accept([{**waiting.pop(), "agent_id": offer.get_offer()["agent_id"]}])
        else:
            offer.decline()


def updated(update):
    status = update["status"]
    print(status["state"], status.get("message", ""), flush=True)
    if status["state"] not in ("TASK_STARTING", "TASK_RUNNING"):
        client.tearDown()


client.on(MesosClient.OFFERS, offered)
client.on(MesosClient.UPDATE, updated)
client.register()
