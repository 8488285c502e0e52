"""The benchmarks. Each one writes a section of the page."""
