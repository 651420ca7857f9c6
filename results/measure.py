#!/usr/bin/env python3
"""Measures ordeal, and writes the figures of README.md and results/. See --help."""

import sys
from pathlib import Path

if __name__ == "__main__":
    sys.dont_write_bytecode = True
    from figures.command import main

    sys.exit(main(Path(__file__).resolve().parent.parent, sys.argv[1:]))
