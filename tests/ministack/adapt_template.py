"""Prints the repository's template with the two changes that MiniStack needs.

Usage: adapt_template.py TEMPLATE [NAME=VALUE ...]
"""

import json
import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "template"))

from expanded import Evaluation, source

template = source(sys.argv[1])
evaluation = Evaluation(template, dict(parameter.split("=", 1) for parameter in sys.argv[2:]))
# MiniStack can't evaluate Fn::Split in a condition.
template["Conditions"] = {name: {"Fn::Equals": ["True", str(evaluation.condition(name))]} for name in template["Conditions"]}
# Its poller fails if this number is a string, as every parameter is.
print(json.dumps(template).replace('{"Ref": "MaximumConcurrency"}', evaluation.parameters["MaximumConcurrency"]))
