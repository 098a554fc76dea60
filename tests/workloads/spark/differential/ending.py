"""Usage: ending.py DIRECTORY ENDING. Shuffles, reports, and ends once DIRECTORY has a file `end`."""
import json
import os
import sys
import time
from operator import add

from pyspark import SparkContext

directory, ending = sys.argv[1:]
files = sorted(os.listdir())
context = SparkContext()
parallelism = context.parallelize(range(100)).getNumPartitions()
pairs = context.parallelize(range(100), 1).map(lambda number: (number % 2, number))
result = [total for _, total in sorted(pairs.reduceByKey(add, 1).collect())]
with open(f"{directory}/partial", "w") as file:
    json.dump({"parallelism": parallelism, "result": result, "pid": os.getppid(), "files": files}, file)
os.rename(file.name, f"{directory}/report.json")

while not os.path.exists(f"{directory}/end"):
    # Fails once the JVM has gone, as the next call of any program would.
    context.version
    time.sleep(0.5)
if ending == "stop":
    context.stop()
elif ending == "exception":
    raise ValueError("uncaught")
elif ending == "exit":
    sys.exit(3)
