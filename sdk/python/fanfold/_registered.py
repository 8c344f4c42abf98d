"""Workflows that workers have registered, in any language."""

from __future__ import annotations

from dataclasses import dataclass

from ._values import name as check_name


@dataclass(frozen=True)
class Registered:
    """Names a registered workflow or task, for Client.submit and Client.schedules.set.

    Each job uses the definition that is current when it is created. An unknown name raises
    NotFound. The other fields are set by Client.workflows.
    """

    name: str
    task: bool = False
    workers: int = 0

    def __post_init__(self) -> None:
        check_name(self.name, "workflow")
