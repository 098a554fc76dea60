"""A shop that stores each order in PostgreSQL, and ships it in a Celery job."""

import os
import time
from contextlib import closing

import psycopg2
from celery import Celery
from flask import Flask, request

RELEASE = int(os.environ["RELEASE"])

app = Flask(__name__)
jobs = Celery("shop", broker=os.environ["BROKER_URL"])


def query(statement, *values):
    with closing(psycopg2.connect(os.environ["DATABASE_URL"])) as connection:
        with connection, connection.cursor() as cursor:
            cursor.execute(statement, values)
            return cursor.fetchall() if cursor.description else None


@app.cli.command()
def migrate():
    query(
        """
        create table if not exists orders (id text primary key, shipped boolean default false);
        create table if not exists migrations (release integer);
        insert into migrations values (%s)
        """,
        RELEASE,
    )


@app.get("/")
def show_release():
    return {"release": RELEASE}


@app.get("/migrations")
def list_migrations():
    return [release for (release,) in query("select release from migrations order by 1")]


@app.get("/orders")
def list_orders():
    return dict(query("select id, shipped from orders"))


@app.put("/orders/<order>")
def add_order(order):
    query("insert into orders values (%s) on conflict do nothing", order)
    ship.delay(order, request.args.get("seconds", 1, float))
    return "", 201


@jobs.task
def ship(order, seconds):
    """Celery acknowledges a job when it starts, so the job is lost if its worker is killed."""
    time.sleep(seconds)
    while True:
        try:
            return query("update orders set shipped = true where id = %s", order)
        # If the server dies during a statement, the rollback raises InterfaceError instead.
        except (psycopg2.OperationalError, psycopg2.InterfaceError):
            time.sleep(1)
