# Tests each pull request for five minutes, and runs a campaign in eight jobs every night; see
# docs/ci.md. Copy this file to .github/workflows/, add a nightly.toml to your repository, and set
# the variable ORDEAL_GIT_URL to ordeal's repository. The known.toml next to your target applies.
name: ordeal
on:
  pull_request:
  schedule:
    - cron: "0 2 * * *"
  workflow_dispatch:

jobs:
  pull-request:
    if: github.event_name == 'pull_request'
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v4
      - run: cargo install --locked --git "${{ vars.ORDEAL_GIT_URL }}" ordeal --root "$HOME/.local"
      # Build or install your system here. The campaign runs its regressions first.
      # sudo is optional. It adds power loss, file damage, packet loss and images.
      - run: sudo --preserve-env "$HOME/.local/bin/ordeal" campaign nightly.toml --limit 5m --stop-at-first
      - if: always()
        run: |
          sudo chown -R "$USER" results
          cat results/campaigns/nightly/summary.md >> "$GITHUB_STEP_SUMMARY"
          tar -czSf pull-request.tar.gz -C results/campaigns nightly
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: pull-request
          path: pull-request.tar.gz

  runs:
    if: github.event_name != 'pull_request'
    runs-on: ubuntu-24.04
    strategy:
      fail-fast: false
      matrix:
        part: [1, 2, 3, 4, 5, 6, 7, 8]
    env:
      ORDEAL_JOB_INDEX: ${{ strategy.job-index }}
      ORDEAL_JOB_TOTAL: ${{ strategy.job-total }}
    steps:
      - uses: actions/checkout@v4
      - run: cargo install --locked --git "${{ vars.ORDEAL_GIT_URL }}" ordeal --root "$HOME/.local"
      # Build or install your system here.
      - run: sudo --preserve-env "$HOME/.local/bin/ordeal" campaign nightly.toml --budget 1h
      - if: always()
        run: sudo chown -R "$USER" results && tar -czSf part.tar.gz -C results/campaigns nightly
      - if: always()
        uses: actions/upload-artifact@v4
        with:
          name: part-${{ matrix.part }}
          path: part.tar.gz

  summary:
    needs: runs
    if: always() && github.event_name != 'pull_request'
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v4
      - run: cargo install --locked --git "${{ vars.ORDEAL_GIT_URL }}" ordeal --root "$HOME/.local"
      - uses: actions/download-artifact@v4
        with:
          pattern: part-*
          path: parts
      - run: for part in parts/*/; do tar -xzf "$part/part.tar.gz" -C "$part"; done
      # Last night's summary labels the findings as new, recurring or no longer seen.
      - uses: actions/cache/restore@v4
        with:
          path: baseline
          key: ordeal-baseline-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: ordeal-baseline-
      - run: |
          code=0 flags=()
          if [ -e baseline/cases.jsonl ]; then flags=(--baseline baseline); fi
          "$HOME/.local/bin/ordeal" merge parts/*/nightly --into parts/merged "${flags[@]}" || code=$?
          cat parts/merged/summary.md >> "$GITHUB_STEP_SUMMARY"
          rm -rf baseline && cp -r parts/merged baseline
          exit "$code"
      - if: always()
        uses: actions/cache/save@v4
        with:
          path: baseline
          key: ordeal-baseline-${{ github.run_id }}-${{ github.run_attempt }}
      - if: always()
        uses: actions/upload-artifact@v4
        with:
          name: campaign
          path: parts
