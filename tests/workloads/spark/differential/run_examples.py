"""Usage: run_examples.py JSON. Runs each [PATH, ARGUMENT…] in one session, and writes report.json.

An application for each example would spend nearly all of its time starting JVMs.
"""
import contextlib
import io
import json
import os
import random
import runpy
import shutil
import sys
import traceback

import numpy
from pyspark import SparkContext
from pyspark.sql import SparkSession
from pyspark.streaming import StreamingContext

session = SparkSession.builder.getOrCreate()
context = session.sparkContext
context.setLogLevel("WARN")
stop_streams = StreamingContext.stop


def feed_and_stop(streams):
    """Ends an example that watches the directory `watched` for ever, after it has read one file."""
    shutil.copy("labeled.txt", "partial")
    os.rename("partial", f"watched/{len(os.listdir('watched'))}")
    streams.awaitTerminationOrTimeout(5)
    streams.stop()


SparkContext.__new__ = lambda *arguments, **options: context
SparkContext.__init__ = lambda *arguments, **options: None
context.stop = session.stop = lambda: None
StreamingContext.stop = lambda streams, **options: stop_streams(streams, False, True)
StreamingContext.awaitTermination = feed_and_stop


def run(path, *arguments):
    random.seed(0)
    numpy.random.seed(0)
    sys.argv = [path, *arguments]
    output = io.StringIO()
    error = None
    try:
        with contextlib.redirect_stdout(output):
            runpy.run_path(path, run_name="__main__")
    except SystemExit as end:
        error = f"exit code {end.code}" if end.code else None
    except Exception:
        error = traceback.format_exc()[-2000:]
    print("example ended:", path, error, flush=True)
    return {"error": error, "output": output.getvalue()}


outcomes = [run(*command) for command in json.loads(sys.argv[1])]
with open("partial", "w") as file:
    json.dump({"parallelism": context.defaultParallelism, "outcomes": outcomes}, file)
os.rename("partial", "report.json")
