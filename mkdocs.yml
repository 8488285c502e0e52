site_name: kvcluster
site_description: A Raft-replicated, durable, linearizable key-value store with a Python API
docs_dir: docs
site_dir: build/site
use_directory_urls: false  # Allows browsing the site without a web server.
strict: true

theme:
  name: material
  font: false  # Avoids requests to external hosts.
  features: [content.code.copy, navigation.footer, navigation.indexes, navigation.sections]
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
      primary: teal
      toggle: {icon: material/weather-night, name: Dark}
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
      primary: teal
      toggle: {icon: material/weather-sunny, name: Light}

nav:
  - Home: index.md
  - Quick start: quickstart.md
  - Installation: installation.md
  - Running the binaries: standalone.md
  - How it works, in pictures: pictures.md
  - Guide: guide.md
  - Shell: shell.md
  - Chat: chat.md
  - Recipes: recipes.md
  - Queues and messages: queues.md
  - Lab: lab.md
  - Demonstrations: demonstrations.md
  - Demo FAQ: questions.md
  - Protocol: protocol.md
  - Compatibility with Redis: compatibility.md
  - Guarantees and limits: guarantees.md
  - Migrating from Redis: migration.md
  - Operations:
      - Overview: operations.md
      - Secured cluster: runbooks/secured-setup.md
      - Containers: runbooks/containers.md
      - Kubernetes: runbooks/kubernetes.md
      - Sizing: runbooks/sizing.md
      - Monitoring: runbooks/monitoring.md
      - Backup and restore: runbooks/backup.md
      - Rotating secrets: runbooks/rotating-secrets.md
      - Members: runbooks/members.md
      - Restart and upgrade: runbooks/upgrades.md
      - Recovery: runbooks/lost-quorum.md
  - Settings and metrics: settings.md
  - Troubleshooting: troubleshooting.md
  - Notebooks:
      - notebooks/README.md
      - A failover: notebooks/01_failover.md
      - Consensus, step by step: notebooks/02_consensus_step_by_step.md
      - What if: notebooks/03_what_if.md
  - Internals:
      - Architecture: architecture.md
      - Formats: format.md
      - Comparison with Raft: raft-comparison.md
      - Testing: testing.md
      - Acceptance gates: gates.md
      - Benchmarks: benchmarks.md
      - Job queues under failure: job-queues.md
      - Roadmap: roadmap.md
  - Reference:
      - Python, clients and clusters: reference/python.md
      - Python, recipes: reference/recipes.md
      - Python, native bindings: reference/native.md
      - C++: reference/cpp.md

plugins:
  - search
  - mkdocstrings:
      default_handler: python
      handlers:
        python:
          paths: [python]
          options:
            docstring_style: google
            heading_level: 3
            members_order: source
            separate_signature: true
            show_root_heading: true
            show_root_full_path: false
            show_signature_annotations: true
            show_source: false
            signature_crossrefs: true
            inherited_members: true
            filters: ["!^_"]
            extensions: [.ci/doctest_fences.py]

markdown_extensions:
  - admonition
  - attr_list
  - pymdownx.highlight
  - pymdownx.superfences
  - tables
  - toc:
      permalink: true

extra:
  generator: false

hooks: [.ci/docs_commands.py, .ci/docs_settings.py]

validation:
  links:
    anchors: warn
    unrecognized_links: warn
    absolute_links: warn
  nav:
    omitted_files: warn
