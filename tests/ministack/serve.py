"""Starts MiniStack, after giving its nested stacks what they have on AWS: transforms, updates, DeletionPolicy, and an ID if they fail."""

from ministack import app
from ministack.services.cloudformation import _stacks, engine, provisioners

# isort: split
# These modules handle top-level stacks, so they must import the original functions.
from ministack.services.cloudformation import changesets, handlers, stacks  # noqa: F401

parse, update, delete = engine._parse_template, provisioners._update_resource, provisioners._delete_resource
add_event = stacks._add_event


def parse_and_transform(text):
    return engine._apply_transforms(parse(text))


def update_with_attributes(kind, physical_id, old, new, stack_name, logical_id=None, attributes=None):
    """Without its old attributes, an unchanged resource would lose them."""
    resource = _stacks.get(stack_name, {}).get("_resources", {}).get(logical_id, {})
    return update(kind, physical_id, old, new, stack_name, logical_id, attributes or resource.get("Attributes"))


def delete_unless_retained(kind, physical_id, properties, stack_name=None, logical_id=None):
    stack = _stacks.get(stack_name, {})
    if "ParentId" not in stack or stack["_template"]["Resources"].get(logical_id, {}).get("DeletionPolicy") != "Retain":
        delete(kind, physical_id, properties, stack_name, logical_id)


def add_event_with_child_id(stack_id, stack_name, logical_id, kind, status, reason="", physical_id="", detailed_status=""):
    """CloudFormation lists a failed nested stack in its parent's events and resources."""
    if (kind, status, physical_id) == ("AWS::CloudFormation::Stack", "CREATE_FAILED", ""):
        for name, child in _stacks.items():
            if child.get("ParentId") == stack_id and name.startswith(f"{stack_name}-{logical_id}-"):
                physical_id = child["StackId"]
                resource = {"PhysicalResourceId": physical_id, "ResourceType": kind, "ResourceStatus": status}
                _stacks[stack_name]["_resources"][logical_id] = resource
    add_event(stack_id, stack_name, logical_id, kind, status, reason, physical_id, detailed_status)


stacks._add_event = add_event_with_child_id
engine._parse_template = parse_and_transform
provisioners._update_resource = update_with_attributes
provisioners._delete_resource = delete_unless_retained
app.main()
