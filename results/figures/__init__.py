"""The program behind results/measure.py.

    measurements ─▶ jobs ─▶ schedule ─▶ pool ─▶ procedures ─▶ shell ─▶ ordeal
         ▲                                          │
         ├──────────── journal.jsonl ◀── outcome ◀──┘
         └─▶ blocks ─▶ documents

Once its data is loaded, a measurement is two pure functions of the results so far: the jobs that
it needs, and the text of its blocks. `schedule`, `markdown` and `results` are pure too.
"""
