#!/usr/bin/env python3
"""Sends the invoice for an order once, however many hosts are asked to.

A success is remembered for 24 hours. The option keep of once changes that time.

Usage: once.py ORDER
"""

import sys

import locksidecar


def main(order: str) -> None:
    def send_invoice(lock: locksidecar.Lock) -> None:
        print("sent the invoice for", order)

    if not locksidecar.Client().once("invoice", order, send_invoice, wait=60):
        print("already done")


if __name__ == "__main__":
    main(sys.argv[1])
