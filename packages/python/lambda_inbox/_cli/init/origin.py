"""Where a new project gets lambda-inbox from, because it is on no registry."""

from __future__ import annotations

import json
import os
import re
from pathlib import Path
from typing import NamedTuple
from urllib.parse import quote, urlsplit

# The groups are the scheme, the login, the host with the path, and the commit.
GIT_URL = r"(?a)(?:git\+)?(https?|ssh|git|file)://(?:([^/]*)@)?([\w.:~%+/-]+)(?:\?[^#@]*)?(?:#([\w./-]+))?"


class Origin(NamedTuple):
    """The folder of `make dist`, or else a git URL."""

    dist: str = ""
    url: str = ""
    commit: str = ""


def find_origin(given: str | None) -> Origin:
    place = given or _installed_from() or os.environ.get("INBOX_REPO")
    if not place:
        raise RuntimeError(
            "cannot locate lambda-inbox: give --from its git URL or the output folder of `make dist`, or export either as INBOX_REPO"
        )
    if not os.path.exists(place):
        return _from_git(place)
    is_repository = any(Path(place, name).exists() for name in (".git", "HEAD"))
    return _from_git(Path(place).resolve().as_uri()) if is_repository else Origin(dist=place)


def _from_git(place: str) -> Origin:
    """Drops the login, which may be a password or a token. Only SSH keeps its user."""
    if re.match(r"(git\+)?file:", place):
        # Package managers leave characters such as brackets in a folder's name unencoded.
        place = quote(place, safe=":%+/?#=")
    match = re.fullmatch(GIT_URL, re.sub(r"^([\w.-]+@[\w.-]+):", r"ssh://\1/", place))
    if not match:
        raise RuntimeError("--from and INBOX_REPO must be a git URL, with an optional #COMMIT, or an existing folder")
    scheme, login, address, commit = match.groups("")
    user = f"{login.split(':')[0]}@" if scheme == "ssh" and login else ""
    if not re.fullmatch(r"(?a)[\w.~%+@-]*", user):
        raise RuntimeError("the user in an SSH URL may contain only letters, digits and . _ ~ % + @ -")
    return Origin(url=f"{scheme}://{user}{address}", commit=commit)


def _installed_from() -> str | None:
    """pip notes beside the package where it has come from (PEP 610)."""
    from urllib.request import url2pathname  # It loads slowly, and the other commands do not need it.

    for note in Path(__file__).parents[3].glob("lambda_inbox-*.dist-info/direct_url.json"):
        origin = json.loads(note.read_text("utf-8"))
        if "vcs_info" in origin:
            return f"{origin['url']}#{origin['vcs_info']['commit_id']}"
        if "archive_info" in origin and origin["url"].startswith("file:"):
            return os.path.dirname(url2pathname(urlsplit(origin["url"]).path))
    return None
