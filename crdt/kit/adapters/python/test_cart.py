"""Run with `pytest`. To see a test fail with its picture, pass WrongCart in the first test."""

import pytest
from cart import Cart, WrongCart
from crdt_fuzz import check


def test_the_cart_converges():
    check(Cart, "--schedules", "1000")


def test_the_missing_tombstones_are_found():
    with pytest.raises(AssertionError, match=r"law broken: inflation.*\n.* shrunk to 2\n"):
        check(WrongCart)
