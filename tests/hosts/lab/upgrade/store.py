"""A service that keeps orders in its volume, and takes them only with its secret."""

import os
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

ORDERS = "data/orders"


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        with open(ORDERS, "rb") as file:
            self.reply(200, file.read())

    def do_POST(self):
        if self.headers["Authorization"] != os.environ["TOKEN"]:
            self.reply(403)
            return
        with open(ORDERS, "a") as file:
            file.write(f"{self.path[1:]}\n")
            file.flush()
            os.fsync(file.fileno())
        self.reply(201)

    def reply(self, status, body=b""):
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


open(ORDERS, "a").close()
ThreadingHTTPServer(("", int(os.environ["PORT0"])), Handler).serve_forever()
