"""Writes the one log entry that its argument names."""

import json
import logging
import sys
import threading
import traceback


class OutOfStock(Exception):
    pass


def reserve():
    raise OutOfStock("3 left")


def charge():
    try:
        json.loads("{")
    except ValueError as cause:
        raise TypeError("payment failed") from cause


def refund():
    try:
        charge()
    finally:
        reserve()


def report(level, action):
    try:
        action()
    except (OutOfStock, TypeError):
        if level:
            log.log(level, "cannot take the order", exc_info=True)
        else:
            traceback.print_exc()


case = sys.argv[1]
dated = {"format": "%(asctime)s - %(name)s - %(levelname)s - %(message)s"}
logging.basicConfig(level=logging.INFO, **(dated if case.startswith("dated") else {}))
log = logging.getLogger("shop")
{
    "info": lambda: log.info("order placed"),
    "dated-info": lambda: log.info("order placed without an error"),
    "warning": lambda: log.warning("stock is low"),
    "logged": lambda: report(logging.ERROR, reserve),
    "dated-logged": lambda: report(logging.ERROR, charge),
    "retried": lambda: report(logging.WARNING, refund),
    "printed": lambda: report(None, charge),
    "thread": lambda: threading.Thread(target=reserve).start(),
    "uncaught": refund,
}[case]()
