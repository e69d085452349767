"""Prints each argument as a password in several ways: the way's name, a tab, the text and a zero byte."""

import argparse
import dataclasses
import json
import pprint
import shlex
import sys


@dataclasses.dataclass
class Login:
    user: str
    password: object
    then: str = "kept"


for password in sys.argv[1:]:
    login = vars(Login("kim", password))
    ways = {
        "dict": login,
        "dataclass": Login("kim", password),
        "namespace": argparse.Namespace(**login),
        "bytes": Login("kim", password.encode()),
        "bytes in a dict": {**login, "password": password.encode()},
        "list": Login("kim", [password]),
        "form": {key: [value] for key, value in login.items()},
        "items": login.items(),
        "lines": pprint.pformat(login, width=50),
        "json": json.dumps(login),
        "command": shlex.join(["db", "--password", password, "kept"]),
    }
    for way, text in ways.items():
        print(way, text, sep="\t", end="\0")
