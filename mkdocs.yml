site_name: kvcluster
site_description: A Raft-replicated, durable, linearizable key-value store with a Python API
docs_dir: docs
site_dir: build/site
use_directory_urls: false  # Allows browsing the site without a web server.
strict: true

theme:
  name: material
  font: false  # Avoids requests to external hosts.
  features: [content.code.copy, navigation.footer, navigation.indexes, navigation.tabs]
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
  - Start:
      - index.md
      - Quick start: quickstart.md
      - What happens in a failure: failures.md
      - Installation: installation.md
      - When to choose kvcluster: choosing.md
      - Roadmap: roadmap.md
  - Use:
      - Connecting an application: guides/connecting.md
      - Python: guides/python.md
      - Job queues: guides/job-queues.md
      - Locks: guides/locks.md
      - Configuration and watches: guides/watches.md
      - Testing with faults: guides/fault-testing.md
      - The native module: guides/native.md
  - Deploy:
      - Replacing Redis: guides/replacing-redis.md
      - Migrating from Redis: runbooks/migration.md
      - Containers: runbooks/containers.md
      - Three hosts without Kubernetes: guides/three-hosts.md
      - Secured setup: runbooks/secured-setup.md
      - Kubernetes: runbooks/kubernetes.md
      - A second site: guides/second-site.md
      - Sizing: runbooks/sizing.md
  - Operate:
      - Monitoring: runbooks/monitoring.md
      - Troubleshooting: runbooks/troubleshooting.md
      - Backup and restore: runbooks/backup.md
      - Members: runbooks/members.md
      - Recovery: runbooks/lost-quorum.md
      - Rotating secrets: runbooks/rotating-secrets.md
      - Upgrades: runbooks/upgrades.md
  - Reference:
      - Guarantees: reference/guarantees.md
      - Limits: reference/limits.md
      - The proxy: reference/proxy.md
      - Differences from Redis: reference/differences.md
      - Security model: reference/security.md
      - Commands: reference/commands.md
      - Protocol and errors: reference/protocol.md
      - Settings: reference/settings.md
      - Redis settings: reference/redis-settings.md
      - Metrics: reference/metrics.md
      - Programs: reference/programs.md
      - Faults for tests: reference/faults.md
      - Glossary: reference/glossary.md
      - Python API: reference/python.md
      - Python recipes API: reference/recipes.md
      - Python native API: reference/native.md
  - Results:
      - Benchmarks: results/benchmarks.md
      - Clients in an outage: results/outages.md
      - Data larger than memory: results/large-data.md
      - Compatibility tests: results/compatibility.md
  - Internals:
      - Architecture: internals/architecture.md
      - Formats: internals/format.md
      - How the proxy moves a connection: internals/proxy.md
      - Comparison with the Raft paper: internals/raft-comparison.md
      - Testing: internals/testing.md
  - Course:
      - Requirements and gates: course/requirements.md
      - Demonstrations, lab and notebooks: course/demonstrations.md
      - Raft in pictures: course/pictures.md
      - Chat: course/chat.md
      - Month 3 report: course/report.md
      - Notebooks:
          - A failover: notebooks/01_failover.md
          - Consensus, step by step: notebooks/02_consensus_step_by_step.md
          - What if: notebooks/03_what_if.md

plugins:
  - search:
      # Splits calls and qualified names. Keeps commands such as KV.MEMBER, versions and file names.
      separator: '[\s\-,;:=/()\[\]{}"]+|(?<![A-Z])\.(?!\d|(?:toml|conf|rdb|json|ya?ml|sh)\b)'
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
            show_root_members_full_path: true  # The search needs the class in the heading.
            show_signature_annotations: true
            show_source: false
            signature_crossrefs: true
            inherited_members: true
            filters: ["!^_"]
            extensions: [tools/docs/native_docstrings.py, tools/docs/doctest_fences.py]

markdown_extensions:
  - admonition
  - attr_list
  - pymdownx.highlight
  - pymdownx.superfences
  - tables
  - toc:
      permalink: true

extra_css: [site.css]
extra_javascript: [search.js]

extra:
  generator: false

validation:
  links:
    anchors: warn
    unrecognized_links: warn
    absolute_links: warn
  nav:
    omitted_files: warn
