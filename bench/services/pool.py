"""Clients of PostgreSQL: pool.py PORT [SQL].

Keeps a pool of busy and idle connections, and starts a query on a new connection every 50 ms. SQL
runs once on a connection of its own. Prints "ready", and at the end of stdin one line of JSON.
"""
import json
import sys
import threading
import time

import psycopg2

BUSY_CONNECTIONS = 3
IDLE_CONNECTIONS = 5
PROBE_INTERVAL_SECONDS = 0.05
# All held probes arrive together, and must stay below max_connections.
PROBES_MAX = 40

is_done = threading.Event()
probe_slots = threading.Semaphore(PROBES_MAX)
success_times = []
errors = []
statement_errors = []


def connect():
    connection = psycopg2.connect(host="127.0.0.1", port=sys.argv[1], user="postgres")
    connection.autocommit = True
    return connection


def start(target, *args):
    thread = threading.Thread(target=target, args=args)
    thread.start()
    return thread


def keep_busy(connection):
    while not is_done.wait(0.02):
        try:
            connection = connection or connect()
            connection.cursor().execute("SELECT 1")
        except psycopg2.Error:
            connection = None


def probe():
    try:
        connection = connect()
        connection.cursor().execute("SELECT 1")
        success_times.append(time.monotonic())
        connection.close()
    except psycopg2.Error as error:
        errors.append(str(error).splitlines()[0])
    finally:
        probe_slots.release()


def keep_probing():
    while not is_done.wait(PROBE_INTERVAL_SECONDS):
        if probe_slots.acquire(blocking=False):
            threads.append(start(probe))


def run_statement(connection):
    try:
        connection.cursor().execute(sys.argv[2])
    except psycopg2.Error as error:
        statement_errors.append(str(error))


idle_connections = [connect() for _ in range(IDLE_CONNECTIONS)]
threads = [start(keep_busy, connect()) for _ in range(BUSY_CONNECTIONS)]
if len(sys.argv) > 2:
    threads.append(start(run_statement, connect()))
threads.append(start(keep_probing))
time.sleep(0.5)
print("ready", flush=True)
sys.stdin.read()
is_done.set()
for each in threads:
    each.join()
times = sorted(success_times + [time.monotonic()])
gap = max(later - earlier for earlier, later in zip(times, times[1:]))
print(json.dumps({"gapSeconds": gap, "errors": errors, "statementErrors": statement_errors}))
