"""Starts MiniStack, after giving its nested stacks what its top-level stacks have: transforms, updates and DeletionPolicy."""

from ministack import app
from ministack.services.cloudformation import _stacks, engine, provisioners

# isort: split
# These modules handle top-level stacks, so they must import the original functions.
from ministack.services.cloudformation import changesets, handlers, stacks  # noqa: F401

parse, update, delete = engine._parse_template, provisioners._update_resource, provisioners._delete_resource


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


engine._parse_template = parse_and_transform
provisioners._update_resource = update_with_attributes
provisioners._delete_resource = delete_unless_retained
app.main()
