"""Converts the subunit stream on standard input to a JSON list of tests, each with the cause of a failure or skip."""

import json
import sys

import subunit
import testtools

results = []


def add_result(test):
    details = {name: content.as_text() for name, content in test["details"].items()}
    cause = details.get("reason") or details.get("traceback", "")[-1500:]
    results.append({"id": test["id"].partition("[")[0], "status": test["status"], "cause": cause})


collector = testtools.StreamToDict(add_result)
collector.startTestRun()
subunit.ByteStreamToStreamResult(sys.stdin.buffer, non_subunit_name="output").run(collector)
collector.stopTestRun()
print(json.dumps(results))
