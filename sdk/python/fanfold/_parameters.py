"""Maps a function's arguments to a task's one JSON input, and back.

A function with one parameter takes the bare value, one with none takes null, and any other takes
an object with a field for each argument. A Go task reads that object as a struct. The field of
*args is a list, or an object with the keys "0", "1"... if a step's result is among them, because
the cluster cannot build lists.
"""

from __future__ import annotations

import inspect
import sys
import types
import typing
from collections.abc import Callable, Mapping, Sequence
from inspect import Parameter
from typing import Any

from ._containers import collection
from ._convert import PLAIN, convert, lazy
from ._errors import BadArguments
from ._handover import change, is_object, joined, results
from ._hints import alternatives, members, spelled
from ._scalars import Converter
from ._step import Step, has_step
from ._warnings import warn_once

Arguments = tuple[Sequence[Any], Mapping[str, Any]]
_JSON_TYPES = (type(None), bool, int, float, str, list, dict)
_VARIADIC = (Parameter.VAR_POSITIONAL, Parameter.VAR_KEYWORD)


def _signature_of(function: Callable[..., Any]) -> inspect.Signature:
    """A hint may name a class that is defined later, or imported only for the type checker."""
    if sys.version_info >= (3, 14):
        import annotationlib

        return inspect.signature(function, annotation_format=annotationlib.Format.FORWARDREF)
    return inspect.signature(function)


class Parameters:
    """The parameters of a task's function, without the first `skip`, which the worker supplies."""

    def __init__(self, task: str, function: Callable[..., Any], skip: int = 0) -> None:
        signature = _signature_of(function)
        given = list(signature.parameters.values())
        leading = [p for p in given if p.kind in (p.POSITIONAL_ONLY, p.POSITIONAL_OR_KEYWORD)]
        if len(leading) < skip and all(p.kind is not p.VAR_POSITIONAL for p in given):
            raise BadArguments(f"task {task} needs at least {skip} positional parameters")
        self._task = task
        self.module: str = getattr(function, "__module__", "")
        self._all = given[min(skip, len(leading)) :]
        self._signature = signature.replace(parameters=self._all)
        self._scope = getattr(inspect.unwrap(function), "__globals__", {})
        self._converters = {p.name: self._converter(p.annotation) for p in self._all}
        self._rest = next((p.name for p in self._all if p.kind is p.VAR_POSITIONAL), None)
        self._extra = next((p.name for p in self._all if p.kind is p.VAR_KEYWORD), None)
        if self._rest:
            self._converters[self._rest] = collection(list, self._converters[self._rest])
        self._named = {p.name for p in self._all if p.name != self._extra}
        self._required = [
            p.name for p in self._all if p.default is p.empty and p.kind not in _VARIADIC
        ]
        self._only = (
            self._all[0] if len(self._all) == 1 and not (self._rest or self._extra) else None
        )
        self.takes_one = self._only is not None
        self.result = self._converter(signature.return_annotation)

    def _converter(self, annotation: Any) -> Converter:
        if annotation is Parameter.empty:
            return PLAIN
        # One hint at a time: that of `self` may be imported only for the type checker.
        holder = types.SimpleNamespace(__annotations__={"value": annotation})
        return lazy(lambda: typing.get_type_hints(holder, self._scope)["value"])

    def _converter_of(self, name: str) -> Converter:
        return self._converters[name if name in self._named else self._extra or ""]

    def _is_default(self, name: str, value: Any) -> bool:
        """A parameter's own default passes whatever its hint says, as in `note: str = None`."""
        default = next((p.default for p in self._all if p.name == name), Parameter.empty)
        comparable = type(value) is type(default) and type(value) in _JSON_TYPES
        return value is default or (comparable and value == default)

    def _encode(self, name: str, value: Any, steps: bool) -> Any:
        c = self._converter_of(name)
        if not (steps and has_step(value)):
            return convert(f"{self._task}: {name}", c.encode, value)
        if name == self._rest:
            return {str(i): self._place(name, c.parts[0], v) for i, v in enumerate(value)}
        return self._place(name, c, value)

    def _place(self, name: str, c: Converter, value: Any) -> Any:
        """Converts a constant, or checks that a step's result fits the parameter."""
        if not has_step(value):
            return convert(f"{self._task}: {name}", c.encode, value)
        sent = value._type if isinstance(value, Step) else None
        if isinstance(value, dict):
            sent = joined(value)
        if sent and (found := change(sent, c)):
            problem = (
                f"{self._task}: {name}: in the result of the step before it, {found.how}: "
                f"give the parameter the type hint {spelled(sent)}"
            )
            if found.wrong or found.encoded:
                raise BadArguments(problem)
            warn_once(problem)
        return value

    def check_input(self, step: Step) -> None:
        """Checks a Step that is the whole input. An object's members are separate arguments."""
        if self._only:
            self._encode(self._only.name, step, steps=True)
        elif len(self._required) == 1 and step._type and not is_object(step._type):
            self._encode(self._required[0], step, steps=True)
        elif step._type and self._all:
            for sent in alternatives(step._type):
                for name, part in self._spread(sent).items():
                    if name in self._named or self._extra:
                        member = Step(step._expr, step._workflow, part)
                        self._place(name, self._converter_of(name), member)

    def _spread(self, sent: Converter) -> Mapping[str, Converter]:
        """Like _split, for the type of an input."""
        names = [p.name for p in self._all if p.kind not in _VARIADIC]
        if sent.form == "dict":
            return dict.fromkeys([*names, *filter(None, [self._extra])], sent.parts[1])
        fields = members(sent)
        if len(self._required) == 1 and self._required[0] not in fields:
            return {self._required[0]: sent}
        if sent.form not in ("list", "tuple"):
            return fields
        parts = sent.parts * (len(names) + 1) if sent.form == "list" else sent.parts
        rest = {self._rest: results(parts[len(names) :])} if self._rest else {}
        return dict(zip(names, parts, strict=False)) | rest

    def _decode(self, name: str, doc: Any) -> Any:
        if name == self._rest and isinstance(doc, dict):
            places = [str(i) for i in range(len(doc))]
            doc = [doc[i] for i in places] if doc.keys() == set(places) else doc
        try:
            return convert(f"{self._task}: {name}", self._converter_of(name).decode, doc)
        except BadArguments:
            if self._is_default(name, doc):
                return doc
            raise

    def accepts(self, args: Sequence[Any], kwargs: Mapping[str, Any]) -> bool:
        """Whether the arguments fit the signature, whatever their types."""
        try:
            self._signature.bind(*args, **kwargs)
        except TypeError:
            return False
        return True

    def encode(self, args: Sequence[Any], kwargs: Mapping[str, Any], steps: bool = False) -> Any:
        """Checks the arguments and returns the input. With `steps`, a Step stays in its place."""
        try:
            fields = dict(self._signature.bind(*args, **kwargs).arguments)
        except TypeError as e:
            raise BadArguments(f"{self._task}: {e}") from None
        for name, value in (fields.pop(self._extra, {}) if self._extra else {}).items():
            if name in self._named:
                raise BadArguments(f"{self._task}: the keyword {name} is also a parameter's name")
            fields[name] = value
        if self._only and not fields:
            fields[self._only.name] = self._only.default
            if self._only.default is None:
                return None
        doc = {}
        for name, value in fields.items():
            try:
                doc[name] = self._encode(name, value, steps)
            except BadArguments:
                if not self._is_default(name, value):
                    raise
                if self._only:  # any other is left out, and the worker supplies it
                    doc[name] = convert(f"{self._task}: {name}", PLAIN.encode, value)
        if self._only:
            return doc[self._only.name]
        return doc if self._all else None

    def encode_value(self, value: Any, steps: bool = False) -> Any:
        """Like encode, for Client.submit and Workflow.step, which take one value."""
        return self.encode(*self._call(self._split(value)), steps=steps)

    def decode(self, doc: Any) -> Arguments:
        if self._only and doc is None and not self._required:
            # Null is also the input of a job that was submitted without one.
            try:
                value = self._decode(self._only.name, None)
            except BadArguments:
                return (), {}
            # It replaces the default as an empty list or dict, but not as bytes or a TypedDict.
            forms = {m.form for m in alternatives(self._converter_of(self._only.name))}
            no_input = isinstance(value, (bytes, bytearray)) or (
                value == {} and "dict" not in forms
            )
            if self._only.default is None or no_input:
                return (), {}
            return self._call({self._only.name: value})
        return self._call({n: self._decode(n, v) for n, v in self._split(doc).items()})

    def decode_call(self, args: Sequence[Any], kwargs: Mapping[str, Any]) -> Arguments:
        """Like decode, for the arguments of a sender that does not know the signature."""
        try:
            fields = dict(self._signature.bind(*args, **kwargs).arguments)
        except TypeError as e:
            raise BadArguments(f"{self._task}: {e}") from None
        if self._rest in fields:
            fields[self._rest] = list(fields[self._rest])
        fields = fields.pop(self._extra or "", {}) | fields
        return self._call({n: self._decode(n, v) for n, v in fields.items()})

    def _split(self, value: Any) -> Mapping[str, Any]:
        """The arguments in an input, by name."""
        if self._only:
            return {self._only.name: value}
        fields: Mapping[str, Any]
        if len(self._required) == 1 and not (
            isinstance(value, dict) and self._required[0] in value
        ):
            # The result of an earlier step, or a job from before the optional parameters existed.
            fields = {self._required[0]: value}
        elif value is None or isinstance(value, dict):
            fields = value or {}
        elif isinstance(value, (list, tuple)):
            try:
                fields = self._signature.bind(*value).arguments
            except TypeError as e:
                raise BadArguments(f"{self._task}: {e}") from None
        else:
            raise BadArguments(
                f"{self._task}: its input must be an object with a field per argument"
            )
        if not self._extra and (unknown := fields.keys() - self._named):
            raise BadArguments(f"{self._task}: unexpected argument {min(map(str, unknown))!r:.80}")
        if missing := [name for name in self._required if name not in fields]:
            raise BadArguments(f"{self._task}: missing a required argument: {missing[0]!r}")
        return fields

    def _call(self, fields: Mapping[str, Any]) -> Arguments:
        """Passes arguments by position where possible, which also suits decorated functions."""
        kwargs = dict(fields)
        args = []
        for p in self._all:
            if p.kind is p.VAR_POSITIONAL:
                args.extend(kwargs.pop(p.name, ()))
            elif p.kind in (p.KEYWORD_ONLY, p.VAR_KEYWORD):
                break
            elif p.name in kwargs:
                args.append(kwargs.pop(p.name))
            elif p.kind is p.POSITIONAL_ONLY or (self._rest and kwargs.get(self._rest)):
                args.append(p.default)
            else:
                kwargs.pop(self._rest or "", None)
                break
        return args, kwargs
