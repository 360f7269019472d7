"""Starts MiniStack with two rules of CloudFormation that it applies only to top-level stacks: transforms and DeletionPolicy."""

from ministack import app
from ministack.services.cloudformation import _stacks, engine, provisioners

# isort: split
# These modules apply the transforms themselves, so they must import the parser before it is replaced.
from ministack.services.cloudformation import changesets, handlers  # noqa: F401

parse_template, delete_resource = engine._parse_template, provisioners._delete_resource


def parse_nested_template(text):
    return engine._apply_transforms(parse_template(text))


def delete_unless_retained(kind, physical_id, properties, stack_name=None, logical_id=None, *more, **options):
    stack = _stacks.get(stack_name) or {}
    if "ParentId" not in stack or stack["_template"]["Resources"].get(logical_id, {}).get("DeletionPolicy") != "Retain":
        delete_resource(kind, physical_id, properties, stack_name, logical_id, *more, **options)


engine._parse_template, provisioners._delete_resource = parse_nested_template, delete_unless_retained
app.main()
