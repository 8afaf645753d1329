name: My cluster is refused
description: "`init` or `check` reports a blocker that is wrong, or whose advice you can't follow."
body:
  - type: markdown
    attributes:
      value: |
        zk2kraft prints no passwords, but its output names your hosts, topics and users. Replace what you can't publish.
  - type: input
    id: version
    attributes:
      label: The output of `zk2kraft --version`
    validations:
      required: true
  - type: textarea
    id: check
    attributes:
      label: The output of `zk2kraft check --json`, or of `init` if that fails
      render: text
    validations:
      required: true
  - type: textarea
    id: status
    attributes:
      label: The output of `zk2kraft status --json`, if you have run `migrate`
      render: json
  - type: textarea
    id: reason
    attributes:
      label: Why is the blocker wrong, or why can't you follow its advice?
    validations:
      required: true
