"""A stand-in for Neutron. Nova queries it although the servers of the tests have no network."""

import http.server
import json

LISTS = ("ports", "networks", "subnets", "extensions", "security_groups", "floatingips")
EMPTY = json.dumps({"quota": {"port": -1}, **{key: [] for key in LISTS}}).encode()


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(EMPTY)))
        self.end_headers()
        self.wfile.write(EMPTY)


http.server.ThreadingHTTPServer(("10.0.0.1", 9696), Handler).serve_forever()
