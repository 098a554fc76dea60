"""A Spark driver that evaluates one expression per line of a pipe, and prints its value as JSON."""
import json
import os
import sys
import time
from operator import add

from pyspark import SparkConf, SparkContext, TaskContext
from pyspark.resource import ExecutorResourceRequests, ResourceProfileBuilder, TaskResourceRequests

context = None


def start(settings):
    global context
    context = SparkContext(conf=SparkConf().setAll(settings.items()))
    return context.applicationId


def count_executors():
    return context._jsc.sc().getExecutorIds().size()


def count_excluded_nodes():
    return context._jsc.sc().taskScheduler().excludedNodes().size()


def shuffle(gate=None):
    """With a gate (a directory), reduce tasks leave their executor's task id in it and wait."""

    def wait(rows):
        if gate:
            open(f"{gate}/{os.environ['MESOZOO_TASK_ID']}", "w").close()
            while not os.path.exists(f"{gate}/open"):
                time.sleep(0.2)
        return rows

    pairs = context.range(100_000, numSlices=4).map(lambda number: (number % 3, number))
    return sorted(pairs.reduceByKey(add).mapPartitions(wait).collect())


def fail_once():
    return context.range(1, numSlices=1).map(lambda _: 1 / TaskContext.get().attemptNumber()).count()


def use_gpu():
    def describe(_):
        return [TaskContext.get().resources()["gpu"].addresses, os.environ["MESOZOO_TASK_ID"]]

    executor = ExecutorResourceRequests().memory("600m").memoryOverhead("500m").resource("gpu", 1)
    task = TaskResourceRequests().resource("gpu", 1)
    profile = ResourceProfileBuilder().require(executor).require(task).build
    return context.range(1, numSlices=1).map(describe).withResources(profile).collect()[0]


def count_on_host(host):
    """Runs a job whose only partition prefers this host, which takes the Scala API."""
    jvm = context._jvm
    to_sequence = jvm.PythonUtils.toSeq
    partitions = to_sequence([jvm.scala.Tuple2("row", to_sequence([host]))])
    return context._jsc.sc().makeRDD(partitions, jvm.scala.reflect.ClassTag.AnyRef()).count()


for line in open(sys.argv[1]):
    try:
        print(json.dumps({"value": eval(line)}), flush=True)
    except Exception as error:
        print(json.dumps({"error": str(error)[:2000]}), flush=True)
