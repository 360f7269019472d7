"""The file that lists what one run has created. The cleanup deletes nothing else."""

from __future__ import annotations

import json
import os
import pathlib
from dataclasses import asdict, dataclass, field

from .commands import aws

# Outside the clone, so that neither `cargo clean` nor `git clean` deletes a record.
RECORDS = pathlib.Path(os.environ.get("XDG_STATE_HOME") or pathlib.Path.home() / ".local/state") / "lambda-inbox/test-aws"


@dataclass
class Record:
    prefix: str
    account: str
    region: str
    # The kind of each resource, by its ID: stack, bucket, queue or log group.
    resources: dict[str, str] = field(default_factory=dict)

    @classmethod
    def load(cls, prefix: str) -> Record:
        return cls(**json.loads((RECORDS / f"{prefix}.json").read_text()))

    def ids(self, kind: str) -> list[str]:
        return [resource for resource in self.resources if self.resources[resource] == kind]

    def add(self, kind: str, resource: str, replaces: str = "") -> None:
        self.resources.pop(replaces, None)
        self.resources[resource] = kind
        self._save()

    def remove(self, resource: str) -> None:
        del self.resources[resource]
        self._save()

    def fetch_retained_resources(self, stack_id: str) -> None:
        """Asks CloudFormation for the resources that outlive this stack or its nested stacks, and records them."""
        for resource in aws("cloudformation", "list-stack-resources", "--stack-name", stack_id)["StackResourceSummaries"]:
            resource_type = resource["ResourceType"]
            physical_id = resource.get("PhysicalResourceId", "")
            # A resource that could not be created may have no ID, and a queue may have its name instead of its URL.
            if resource_type == "AWS::SQS::Queue" and "://" in physical_id:
                self.add("queue", physical_id)
            elif resource_type == "AWS::Logs::LogGroup" and physical_id:
                self.add("log group", physical_id)
            elif resource_type == "AWS::CloudFormation::Stack" and physical_id.startswith("arn:"):
                self.fetch_retained_resources(physical_id)

    def delete_file(self) -> None:
        (RECORDS / f"{self.prefix}.json").unlink(missing_ok=True)

    def _save(self) -> None:
        RECORDS.mkdir(parents=True, exist_ok=True)
        draft = RECORDS / f"{self.prefix}.draft"
        draft.write_text(json.dumps(asdict(self), indent=2))
        draft.replace(RECORDS / f"{self.prefix}.json")
