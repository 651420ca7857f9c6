# Runs the tests that are too slow for every change.
name: long
on:
  schedule:
    - cron: "0 3 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  long:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v4
      - name: toolchain
        run: |
          rustup toolchain install 1.95 --profile minimal
          rustup default 1.95
      - run: sudo env "PATH=$PATH" "HOME=$HOME" CI=true bash .ci/long
