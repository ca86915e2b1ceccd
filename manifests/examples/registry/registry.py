"""Stores one scale factor per model, as a pattern for services behind the sidecar. The model registry is `quorate model serve`.

    PUT /models/NAME {"scale": 2.5}        GET /models/NAME

It knows no primary, no replica and no retry. The database is 127.0.0.1, and during a failover a statement takes a moment longer. A
connection per request is cheap: the router keeps the pool.
"""
import json
import signal
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pymysql

BODY_MAX = 1024


def query(statement, *values):
    password = Path("/etc/database/password").read_text().strip()
    with pymysql.connect(host="127.0.0.1", user="app", password=password, autocommit=True) as database, database.cursor() as cursor:
        cursor.execute(statement, values)
        return cursor.fetchone()


class Models(BaseHTTPRequestHandler):
    timeout = 10

    def do_GET(self):
        self.answer(self.read)

    def do_PUT(self):
        self.answer(self.write)

    def read(self, name):
        row = query("SELECT scale FROM app.models WHERE name = %s", name)
        return (200, {"scale": row[0]}) if row else (404, {"error": f"there is no model {name}"})

    def write(self, name):
        try:
            scale = float(json.loads(self.rfile.read(min(abs(int(self.headers["Content-Length"])), BODY_MAX)))["scale"])
        except (KeyError, TypeError, ValueError):
            return 400, {"error": 'send {"scale": NUMBER}'}
        query("REPLACE INTO app.models VALUES (%s, %s)", name, scale)
        return 200, {"scale": scale}

    def answer(self, handler):
        folder, _, name = self.path.rpartition("/")
        try:
            status, body = handler(name) if folder == "/models" else (404, {"error": "ask for /models/NAME"})
        except pymysql.Error as error:
            status, body = 503, {"error": str(error)}
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())


signal.signal(signal.SIGTERM, lambda *_: sys.exit())
query("CREATE DATABASE IF NOT EXISTS app")
query("CREATE TABLE IF NOT EXISTS app.models (name VARCHAR(200) PRIMARY KEY, scale DOUBLE NOT NULL)")
ThreadingHTTPServer(("", 8080), Models).serve_forever()
