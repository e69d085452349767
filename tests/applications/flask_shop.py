"""A shop that is careless with its customers' data. It has no telemetry code: `opentelemetry-instrument` adds that."""

import contextlib
import logging
import sqlite3
import sys

import requests
from flask import Flask, request

app = Flask(__name__)
app.logger.setLevel(logging.INFO)


@app.get("/account")
def account() -> str:
    return "ok"


@app.post("/forward")
def forward() -> str:
    return requests.get(f"{request.host_url}account", params=request.form.to_dict(), timeout=30).text


@app.post("/search")
def search() -> str:
    condition = " AND ".join(f"{name} = '{value}'" for name, value in request.form.items())
    with contextlib.closing(sqlite3.connect(":memory:")) as database:
        cursor = database.cursor()
        cursor.execute("CREATE TABLE customers (email text, card text, token text, password text)")
        cursor.execute(f"SELECT * FROM customers WHERE {condition}")
    return "ok"


@app.post("/pay")
def pay() -> str:
    raise ValueError(f"payment refused for {request.get_data(as_text=True)}")


@app.post("/signup")
def signup() -> str:
    app.logger.info("signup %s", request.form.to_dict())
    return "ok"


if __name__ == "__main__":
    app.run("127.0.0.1", int(sys.argv[1]))
