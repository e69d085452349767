"""Requests with invented data. Each value is sent once, so a leak names the place that it came from."""

import base64
import contextlib
import http.client
import secrets
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from urllib.parse import quote, urlencode

HEADERS = ["authorization", "proxy-authorization", "cookie", "referer", "x-api-key", "x-card", "x-email"]


@dataclass(frozen=True)
class Planted:
    place: str
    kind: str
    value: str
    # A regex for the random parts of the value. It also finds them encoded, or beside a part that was masked.
    trace: str


def card_groups() -> list[str]:
    digits = [4, *(secrets.randbelow(10) for _ in range(14))]
    total = sum(sum(divmod(2 * it, 10)) for it in digits[::2]) + sum(digits[1::2])
    number = "".join(map(str, [*digits, -total % 10]))
    return [number[at : at + 4] for at in range(0, 16, 4)]


class Customer:
    def __init__(self, address: str, card_separator: str) -> None:
        self.address, self.card_separator = address, card_separator
        self.planted: list[Planted] = []

    def plant(self, planted: Planted) -> str:
        self.planted.append(planted)
        return planted.value

    def email(self, place: str) -> str:
        name = secrets.token_hex(8)
        return self.plant(Planted(place, "email", f"{name}+shop@example.org", name))

    def card(self, place: str) -> str:
        groups = card_groups()
        return self.plant(Planted(place, "card", self.card_separator.join(groups), ".{0,5}".join(groups[1:])))

    def secret(self, place: str, kind: str = "token") -> str:
        """It has the characters of Base64 that a URL must escape."""
        first, last = secrets.token_hex(8), secrets.token_hex(8)
        return self.plant(Planted(place, kind, f"{first}+/{last}=", f"{first}|{last}"))

    def fields(self, place: str, token_name: str = "token") -> dict[str, str]:
        return {
            token_name: self.secret(place),
            "email": self.email(place),
            "card": self.card(place),
            "password": self.secret(place, "password"),
        }

    def headers(self) -> dict[str, str]:
        basic = base64.b64encode(f"shop:{secrets.token_hex(8)}".encode()).decode()
        return {
            "authorization": f"Bearer {self.secret('header')}",
            "proxy-authorization": f"Basic {self.plant(Planted('header', 'Basic', basic, basic))}",
            "cookie": f"theme=dark; sid={self.secret('header', 'cookie')}",
            "referer": f"http://{self.address}/reset?{urlencode(self.fields('Referer'))}",
            "x-api-key": self.secret("header", "API key"),
            "x-card": self.card("header"),
            "x-email": self.email("header"),
        }

    def send(self, path: str, form: Mapping[str, str] = {}, headers: Mapping[str, str] = {}, status: int = 200) -> None:
        headers = {"content-type": "application/x-www-form-urlencoded", **headers}
        with contextlib.closing(http.client.HTTPConnection(self.address, timeout=60)) as connection:
            connection.request("POST" if form else "GET", path, urlencode(form), headers)
            if (found := connection.getresponse().status) != status:
                raise SystemExit(f"{path} responded with {found}, not {status}")

    def visit(self) -> None:
        self.send(f"/account?{urlencode(self.fields('URL', 'access_token'))}")
        self.send(f"/account?{urlencode(self.fields('URL with %20', 'code'), quote_via=quote)}")
        self.send("/account", headers=self.headers())

        place = "URL in a URL"
        inner = urlencode({"token": self.secret(place), "email": self.email(place), "card": self.card(place)})
        self.send(f"/account?{urlencode({'next': f'/reset?{inner}'})}")

        self.send("/forward", self.fields("outgoing URL", "apiKey"))
        self.send("/search", self.fields("SQL"))
        self.send("/pay", self.fields("exception"), status=500)
        self.send("/signup", self.fields("logged object"))


def visits(address: str) -> Iterator[Planted]:
    for card_separator in (" ", "-", ""):
        customer = Customer(address, card_separator)
        customer.visit()
        yield from customer.planted
