# Runs a campaign in eight jobs and merges the results. Copy this file to .github/workflows/, add a
# nightly.toml to your repository, and set the variable ORDEAL_GIT_URL to ordeal's repository.
name: ordeal
on:
  schedule:
    - cron: "0 2 * * *"
  workflow_dispatch:

jobs:
  runs:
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
      # sudo is optional. It adds power loss, file damage, packet loss and images.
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
    if: always()
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v4
      - run: cargo install --locked --git "${{ vars.ORDEAL_GIT_URL }}" ordeal --root "$HOME/.local"
      - uses: actions/download-artifact@v4
        with:
          path: parts
      - run: for part in parts/*/; do tar -xzf "$part/part.tar.gz" -C "$part"; done
      - run: |
          code=0
          "$HOME/.local/bin/ordeal" merge parts/*/nightly --into parts/merged || code=$?
          cat parts/merged/summary.md >> "$GITHUB_STEP_SUMMARY"
          exit "$code"
      - if: always()
        uses: actions/upload-artifact@v4
        with:
          name: campaign
          path: parts
