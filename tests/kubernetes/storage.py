"""SeaweedFS on loopback, behind a TLS proxy that the pods can reach."""

import asyncio
import json
import secrets
import socket
import ssl
import subprocess
import threading
from pathlib import Path

from common import eventually, run
from network import HOST, request

PORT = 8333


class Storage:
    """Ends with the tests' PID namespace."""

    def __init__(self, directory: Path) -> None:
        self.endpoint = f"https://{HOST}:{PORT}"
        self.authority = directory / "s3.crt"
        self.credentials = {"AWS_ACCESS_KEY_ID": secrets.token_hex(10), "AWS_SECRET_ACCESS_KEY": secrets.token_hex(20)}
        keys = dict(zip(("accessKey", "secretKey"), self.credentials.values(), strict=True))
        # An admin's first write creates the bucket.
        identity = {"name": "test", "credentials": [keys], "actions": ["Admin"]}
        (directory / "s3.json").write_text(json.dumps({"identities": [identity]}))
        options = (
            "-dir=. -ip=127.0.0.1 -ip.bind=127.0.0.1 -master.telemetry=false -master.volumeSizeLimitMB=64 "
            "-volume.max=32 -filer.localSocket=filer.sock -s3 -s3.ip.bind=127.0.0.1 -s3.config=s3.json "
            f"-s3.port={PORT} -s3.port.iceberg=0 -s3.localSocket=s3.sock"
        )
        with (directory / "weed.log").open("wb") as log:
            # It always creates sockets in /tmp, which is read-only here.
            script = f"mount --bind . /tmp && cd /tmp && HOME=/tmp TMPDIR=/tmp exec weed server {options}"
            subprocess.Popen(["unshare", "--mount", "sh", "-c", script], cwd=directory, stdout=log, stderr=log)

        key = directory / "s3.key"
        subject = f"-subj /CN=s3 -addext subjectAltName=IP:{HOST} -addext basicConstraints=CA:FALSE"
        run("openssl", "req", "-x509", "-nodes", *subject.split(), "-keyout", key, "-out", self.authority)
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(self.authority, key)
        listener = socket.create_server((HOST, PORT))
        threading.Thread(target=asyncio.run, args=(proxy(listener, tls),), daemon=True).start()
        eventually("SeaweedFS", lambda: request("127.0.0.1", PORT, "/healthz")[0] == 200)


async def proxy(listener: socket.socket, tls: ssl.SSLContext) -> None:
    async def copy(source: asyncio.StreamReader, sink: asyncio.StreamWriter) -> None:
        try:
            while chunk := await source.read(65536):
                sink.write(chunk)
                await sink.drain()
        finally:
            sink.close()

    async def forward(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        responses, requests = await asyncio.open_connection("127.0.0.1", PORT)
        await asyncio.gather(copy(reader, requests), copy(responses, writer), return_exceptions=True)

    server = await asyncio.start_server(forward, sock=listener, ssl=tls)
    await server.serve_forever()
