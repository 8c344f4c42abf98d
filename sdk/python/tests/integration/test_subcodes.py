"""Decisions follow an error's subcode, and never its text."""

import base64

import pytest

from fanfold._bulk import rejection
from fanfold._errors import has_subcode
from fanfold._wire import refused_by

REVOKED = "job J1 has ended: revoked without terminate: it can no longer save checkpoints"
LATE = "the job must start by 2020-01-01T00:00:00Z, which is in the past or before its start time"


def of_call(code, message, subcode):
    fields = {1: code, 2: message, 5: subcode}
    info = b"".join(bytes([n << 3 | 2, len(v)]) + v.encode() for n, v in fields.items() if v)
    detail = {"type": "fanfold.v1.ErrorInfo", "value": base64.b64encode(info).decode()}
    return refused_by({"details": [detail]}).error


def of_submission(code, message, subcode):
    return rejection({"error": {"code": code, "message": message, "subcode": subcode}})


@pytest.mark.parametrize(
    ("error", "code", "text", "subcode"),
    [
        (of_call, "CANCELED", REVOKED, "LET_FINISH"),
        (of_submission, "INVALID", LATE, "START_DEADLINE"),
    ],
)
def test_only_the_subcode_counts(error, code, text, subcode):
    assert has_subcode(error(code, "reworded", subcode), subcode)
    assert not has_subcode(error(code, text, "OTHER"), subcode)
