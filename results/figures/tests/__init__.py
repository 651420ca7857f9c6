"""The tests of results/measure.py. They never start a cluster."""
