"""Carries out one step of clients.ts with the Python client, and prints its result as JSON."""

import json
import sys

import mesozoo


def submit(client, command, here=False, held=None, array=None, fileBytes=None):
    files = fileBytes and [{"path": "data", "data": "x" * fileBytes}]
    array = array and {"indices": array}
    return client.submit(
        name="alike", command=command, here=here, held=held, files=files, array=array
    )


steps = {
    "submit": submit,
    "wait": lambda client, task, seconds=None: client.wait(task, timeout_seconds=seconds)[0][
        "state"
    ],
    "output": lambda client, task: client.output(task).decode(),
    "kill": lambda client, task: client.kill(task) or "",
}


def main(step, context=None, **fields):
    with mesozoo.Client(context=context) as client:
        try:
            return steps[step](client, **fields)
        except mesozoo.MesozooError:
            # A refusal must leave the client usable.
            client.position()
            raise


try:
    print(json.dumps({"value": main(**json.loads(sys.argv[1]))}))
except mesozoo.MesozooError as error:
    print(json.dumps({"code": error.code, "message": error.message}))
except TimeoutError as error:
    print(json.dumps({"code": "TIMEOUT", "message": str(error)}))
