version: 2

updates:
  - package-ecosystem: gomod
    directories: ['/', '**/*']
    schedule:
      interval: weekly
    commit-message:
      prefix: go.mod
    # A nested module takes the library from the checkout, and doesn't build while its go.mod has older versions than the library's.
    # So one pull request updates all modules, with their indirect requirements.
    allow:
      - dependency-type: all
    groups:
      modules:
        patterns: ['*']
    ignore:
      # .ci/require sets these versions.
      - dependency-name: github.com/jraft-go/jraft*
      # contrib/hashicorp requires the oldest version that it supports, so that moving a program upgrades nothing.
      - dependency-name: github.com/hashicorp/raft

  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: weekly
    commit-message:
      prefix: ci
    groups:
      actions:
        patterns: ['*']
