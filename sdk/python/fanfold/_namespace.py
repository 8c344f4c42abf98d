"""Puts a client's namespace into a request that names none."""

from __future__ import annotations

from typing import Any

# Most requests have a top-level namespace field. These have it in a nested message, or not at all.
_NESTED = {
    "SubmitJobs": "jobs",
    "SetSchedule": "schedule",
    "PollWork": "hello",
    **dict.fromkeys(("SetLimit", "DeleteLimit"), "limit"),
    **dict.fromkeys(("SetWebhook", "ChangeWebhook"), "name"),
    **{
        f"{verb}Queue": "name"
        for verb in ("Get", "Set", "Pause", "Resume", "Drain", "Undrain", "Purge", "Delete")
    },
}
# fmt: off
_WITHOUT = {
    "PutChunk", "SaveTask", "TellJob", "AppendStream", "SetBudget", "GetBudget",
    "ClusterStatus", "AddNode", "RemoveNode", "TransferLeadership", "FinishUpgrade",
    "HashState", "NodeHash", "CreateToken", "ListTokens", "DeleteToken",
    "SetNamespace", "GetNamespace", "ListNamespaces", "DeleteNamespace", "ResumeCluster",
}
# fmt: on


def in_namespace(method: str, message: dict[str, Any], namespace: str) -> dict[str, Any]:
    if not namespace or method in _WITHOUT:
        return message

    def fill(part: Any) -> Any:
        if isinstance(part, list):
            return [fill(item) for item in part]
        return {"namespace": namespace, **part} if isinstance(part, dict) else part

    if method not in _NESTED:
        return {"namespace": namespace, **message}
    return {key: fill(part) if key == _NESTED[method] else part for key, part in message.items()}
