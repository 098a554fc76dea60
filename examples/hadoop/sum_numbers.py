"""Sums the numbers in a text file, which has one on each line. The argument is the file's URL."""
import sys

from pyspark import SparkContext

with SparkContext(appName="sum-numbers") as context:
    context.setLogLevel("WARN")
    print("the sum is", context.textFile(sys.argv[1]).map(int).sum())
