"""A registry on 127.0.0.1:5000 with one image: the archive of `docker save` that is unpacked in /image."""

import json
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


def blob(digest):
    with open("/image/blobs/" + digest.replace(":", "/"), "rb") as file:
        return file.read()


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        name, kind, body = self.path.split("?")[0].split("/")[-1], "application/octet-stream", b"{}"
        if "/manifests/" in self.path and not name.startswith("sha256:"):
            with open("/image/index.json") as file:
                name = json.load(file)["manifests"][0]["digest"]
        try:
            body = blob(name) if name else body
        except OSError:
            return self.send_error(404)
        if "/manifests/" in self.path:
            kind = json.loads(body)["mediaType"]
        self.send_response(200)
        for header in (("Content-Type", kind), ("Content-Length", len(body)), ("Docker-Content-Digest", name)):
            self.send_header(*header)
        self.end_headers()
        if self.command == "GET":
            self.wfile.write(body)

    do_HEAD = do_GET


ThreadingHTTPServer(("127.0.0.1", 5000), Handler).serve_forever()
