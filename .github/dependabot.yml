version: 2
updates:
  # The module in dashboards depends on the main module, so both change in one pull request.
  - package-ecosystem: gomod
    directories: [/, /dashboards]
    schedule: {interval: weekly}
    groups:
      modules: {patterns: ["*"]}
  - package-ecosystem: github-actions
    directory: /
    schedule: {interval: monthly}
    groups:
      actions: {patterns: ["*"]}
  - package-ecosystem: docker
    directory: /packaging
    schedule: {interval: monthly}
