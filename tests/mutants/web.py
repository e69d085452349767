"""As much HTTP/1.1 as OTLP needs. The standard library's costs a thread for each of several hundred connections."""

import asyncio
import contextlib
import gzip
from collections.abc import AsyncIterator, Callable

TIMEOUT_S = 10
BROKEN = (OSError, asyncio.IncompleteReadError)


async def read_message(reader: asyncio.StreamReader) -> tuple[list[str], bytes]:
    """The words of the first line, and the decompressed body."""
    first, *lines = (await reader.readuntil(b"\r\n\r\n")).decode().strip().split("\r\n")
    headers = {name.lower(): value.strip() for name, _, value in (line.partition(":") for line in lines)}

    body = await reader.readexactly(int(headers.get("content-length", 0)))
    if headers.get("transfer-encoding") == "chunked":
        while size := int(await reader.readuntil(b"\r\n"), 16):
            body += (await reader.readexactly(size + 2))[:-2]
        await reader.readexactly(2)

    return first.split(), gzip.decompress(body) if headers.get("content-encoding") == "gzip" else body


@contextlib.asynccontextmanager
async def serving(address: str, port: int, handle: Callable[[str, bytes], int]) -> AsyncIterator[None]:
    """`handle` gets a request's path and body, and returns the status."""

    async def respond(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.closing(writer), contextlib.suppress(*BROKEN, asyncio.CancelledError):
            while True:
                words, body = await read_message(reader)
                head = f"HTTP/1.1 {handle(words[1], body)} -\r\nContent-Type: application/x-protobuf\r\n"
                writer.write(f"{head}Content-Length: 0\r\n\r\n".encode())

    with contextlib.closing(await asyncio.start_server(respond, address, port)):
        yield


class Client:
    """Keeps one connection open."""

    def __init__(self, address: str, port: int) -> None:
        self.address, self.port = address, port
        self.streams: tuple[asyncio.StreamReader, asyncio.StreamWriter] | None = None

    async def post(self, path: str, body: bytes) -> int | None:
        """The status, or None without a response."""
        head = f"POST {path} HTTP/1.1\r\nHost: {self.address}\r\nContent-Type: application/json\r\n"
        try:
            async with asyncio.timeout(TIMEOUT_S):
                reader, writer = self.streams = self.streams or await asyncio.open_connection(self.address, self.port)
                writer.write(f"{head}Content-Length: {len(body)}\r\n\r\n".encode() + body)
                return int((await read_message(reader))[0][1])
        except BROKEN:
            self.close()
            return None

    def close(self) -> None:
        if self.streams:
            self.streams[1].close()
        self.streams = None
