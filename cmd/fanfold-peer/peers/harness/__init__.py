"""Runs the same workloads on several task systems."""
