"""Squares numbers with pymesos: this file is the scheduler, and its executor too.

    python pymesos_framework.py MASTER [TASKS [FILE]]

MASTER is `localhost:5050` or `zk://localhost:2181/mesos`. With FILE, tasks end only once that file exists.
The login that `npm start` prints, NATS_USER and NATS_PASSWORD, is valid for HTTP too.
"""
import getpass
import os
import shlex
import sys
import threading
import time

import pymesos


def resources(**amounts):
    return [{"name": name, "type": "SCALAR", "scalar": {"value": value}} for name, value in amounts.items()]


class Squarer(pymesos.Executor):
    def launchTask(self, driver, task):
        threading.Thread(target=self.work, args=(driver, task), daemon=True).start()

    def work(self, driver, task):
        driver.sendStatusUpdate({"task_id": task.task_id, "state": "TASK_RUNNING"})
        while not os.path.exists(sys.argv[2]):
            time.sleep(0.05)
        square = int(pymesos.decode_data(task.data)) ** 2
        data = pymesos.encode_data(b"%d" % square)
        driver.sendStatusUpdate({"task_id": task.task_id, "state": "TASK_FINISHED", "data": data})

    def frameworkMessage(self, driver, data):
        driver.sendFrameworkMessage(pymesos.encode_data(pymesos.decode_data(data).upper()))


class Squares(pymesos.Scheduler):
    def __init__(self, count="3", gate="/"):
        self.count = int(count)
        self.waiting = list(range(1, self.count + 1))
        self.squares = {}
        self.executor = {
            "executor_id": {"value": "squarer"},
            "command": {"value": shlex.join([sys.executable, os.path.abspath(__file__), "executor", gate])},
            "resources": resources(cpus=0.1, mem=64),
        }

    def registered(self, driver, framework_id, master):
        print("registered at port", master.port)

    def reregistered(self, driver, master):
        print("registered again at port", master.port)

    def resourceOffers(self, driver, offers):
        for offer in offers:
            has = {each.name: each.scalar.value for each in offer.resources}
            if not self.waiting or has.get("cpus", 0) < 0.2 or has.get("mem", 0) < 96:
                driver.declineOffer(offer.id)
                continue
            number = self.waiting.pop(0)
            if not self.waiting:
                driver.suppressOffers()
            task = {
                "task_id": {"value": f"square-{number}"},
                "name": f"square of {number}",
                "agent_id": offer.agent_id,
                "executor": self.executor,
                "data": pymesos.encode_data(b"%d" % number),
                "resources": resources(cpus=0.1, mem=32),
            }
            driver.launchTasks(offer.id, [task], {"refuse_seconds": 0})

    def statusUpdate(self, driver, status):
        driver.acknowledgeStatusUpdate(status)
        print(status.task_id.value, status.state, status.message or "")
        if status.state == "TASK_FINISHED":
            self.squares[status.task_id.value] = int(pymesos.decode_data(status.data))
            if len(self.squares) == self.count:
                print("sum", sum(self.squares.values()))
                driver.sendFrameworkMessage(status.executor_id, status.agent_id, pymesos.encode_data(b"bye"))
        elif status.state != "TASK_RUNNING":
            driver.stop()

    def frameworkMessage(self, driver, executor_id, agent_id, data):
        print("the executor says", pymesos.decode_data(data).decode())
        driver.stop()


if sys.argv[1] == "executor":
    pymesos.MesosExecutorDriver(Squarer(), use_addict=True).run()
else:
    framework = {"user": getpass.getuser(), "name": "squares"}
    login = {"principal": os.getenv("NATS_USER"), "secret": os.getenv("NATS_PASSWORD")}
    pymesos.MesosSchedulerDriver(
        Squares(*sys.argv[2:]), framework, sys.argv[1], use_addict=True, implicit_acknowledgements=False, **login
    ).run()
