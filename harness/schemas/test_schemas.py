"""Validates the repository's targets and known findings against the generated schemas."""

import json
import tomllib
import unittest
from pathlib import Path

from jsonschema import Draft7Validator

HERE = Path(__file__).resolve().parent
REPOSITORY = HERE.parent.parent
SOURCES = ["harness", "results/findings", "results/libraries", "docs"]


def validator(name):
    schema = json.loads((HERE / f"{name}.schema.json").read_text())
    Draft7Validator.check_schema(schema)
    return Draft7Validator(schema)


def parse(text):
    """Parses TOML as an editor does, which passes dates to the schema as strings."""
    return json.loads(json.dumps(tomllib.loads(text), default=str))


def files():
    """Yields every TOML file, including those that the releases wrote."""
    for source in SOURCES:
        for path in sorted((REPOSITORY / source).rglob("*.toml")):
            # Two files are templates.
            text = path.read_text().replace("[CLIENT", '["client"').replace("= PORT", "= 1")
            yield path, parse(text)


def targets():
    """Yields the targets in files of their own, and those that plans embed."""
    for path, table in files():
        if "system" in table:
            yield path, table["system"]
        elif path.name == "target.toml" or {"name", "client"} <= table.keys():
            yield path, table


class Schemas(unittest.TestCase):
    def assert_valid(self, name, tables, at_least):
        check = validator(name)
        errors = [
            f"{path}: {error.json_path}: {error.message}"
            for path, table in tables
            for error in check.iter_errors(table)
        ]
        self.assertEqual(errors, [])
        self.assertGreaterEqual(len(tables), at_least)

    def test_every_target_is_accepted(self):
        found = list(targets())
        self.assert_valid("target", found, 40)
        self.assertGreater(sum("released" in path.parts for path, _ in found), 5)

    def test_every_file_of_known_findings_is_accepted(self):
        known = [
            (path, table)
            for path, table in files()
            if path.name == "known.toml" or path.parent.name == "known"
        ]
        self.assert_valid("known", known, 4)

    def test_misspelled_keys_and_values_are_rejected(self):
        client = 'client.http = {{ write = "PUT /", read = {} }}'
        entry = "[[finding]]\nkind = 'crash'\nreason = 'a'\n{}"
        for name, template, right, wrong in [
            ("target", "{} = ['a']", "commands", "comands"),
            ("target", "guarantees.{} = 'local'", "reads", "read"),
            ("target", "guarantees.register = '{}'", "sequential", "sequental"),
            ("target", "guarantees.register = '{}'", "causal", "serializable"),
            ("target", "timeouts.startup = '{}'", "1m 30s", "60"),
            ("known", entry, "expires = '2027-03-31'", "expires = 'March'"),
            ("target", "workloads = ['{}']", "register", "registers"),
            ("target", "workloads = ['{}']", "register", "mixed"),
            ("target", "faults.a = {{ inject = ['a'], nodes = '{}' }}", "leader", "leeder"),
            ("known", entry, "cause = 'power-loss'", "cause = 'power_loss'"),
            ("known", entry, "cause = ['kill', 'none']", "cause = ['kill', 'nothing']"),
            ("target", "unsupported_faults.{} = 'a'", "power-loss", "power_loss"),
            ("target", "roles.db.{} = 1", "count", "cuont"),
            ("target", "client.{} = true", "reports_leader", "report_leader"),
            ("target", client, "{ request = 'GET /' }", "{ reqest = 'GET /' }"),
            ("target", client, "{ ok.status = 200 }", "{ ok.code = 200 }"),
            ("known", entry, "expires = 2027-03-31", "expire = 2027-03-31"),
        ]:
            start = "name = 'a'\n" if name == "target" else ""
            check = validator(name)
            with self.subTest(wrong):
                self.assertTrue(check.is_valid(parse(start + template.format(right))))
                self.assertFalse(check.is_valid(parse(start + template.format(wrong))))
