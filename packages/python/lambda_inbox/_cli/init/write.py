"""Writes a project: all of its files, or none."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import zipfile
from pathlib import Path

# We unpack these. Each holds one folder, whose name is the archive's without this ending.
ARCHIVE = r"\.(crate|tar\.gz)$"


def write(folder: str, texts: dict[str, str], dist: str, vendor: list[str], remedy: str) -> list[str]:
    """Returns the paths of the project's files. `remedy` is the advice if some of them exist."""
    files = {path: text.encode() for path, text in texts.items()}
    archives, wheels = set(), {}
    for target in vendor:
        name = Path(target).name
        if not Path(dist, name).exists():
            raise RuntimeError(f"{dist} lacks {name}: give --from a folder with the files of `make dist`")
        path = re.sub(ARCHIVE, "", target).removesuffix(f"/{name}/")
        files[path] = Path(dist, name).read_bytes()
        if re.search(ARCHIVE, name):
            archives.add(path)
        elif target.endswith("/"):
            wheels[path] = Path(dist, name)
    for path in files:
        for parent in Path(os.path.abspath(Path(folder, path))).parents:
            if parent.is_file():
                raise RuntimeError(f"{parent} is a file: name a new folder")
    if taken := [path for path in sorted(files) if _is_taken(Path(folder, path), files[path])]:
        raise RuntimeError(f"this command never overwrites files, and the folder has {', '.join(taken)}: {remedy}")

    made = []
    try:
        for path, content in files.items():
            file = Path(os.path.abspath(Path(folder, path)))
            if file.exists():
                continue
            made.append([new for new in (file, *file.parents) if not os.path.lexists(new)][-1])
            file.parent.mkdir(parents=True, exist_ok=True)
            if path in archives:
                subprocess.run(["tar", "-xzf", "-"], cwd=file.parent, input=content, check=True)
            elif path in wheels:
                with zipfile.ZipFile(wheels[path]) as wheel:
                    wheel.extractall(file)
            else:
                file.write_bytes(content)
    except BaseException:
        for new in made:
            if new.is_file():
                new.unlink()
            shutil.rmtree(new, ignore_errors=True)
        raise
    return sorted(files)


def _is_taken(file: Path, content: bytes) -> bool:
    """A file that has these bytes already is no obstacle."""
    return os.path.lexists(file) and not (file.is_file() and file.read_bytes() == content)
