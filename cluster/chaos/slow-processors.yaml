# A node that lacks CPU time answers late, and its own timers run late too.
summary: Nodes get only a small share of a core, up to all three at a time
calm: 500ms-2s
at-once: 3
logs: 2
faults:
  - { do: throttle, node: leader, for: 2s-8s, share: 0.02-0.3 }
  - { do: throttle, node: any, for: 2s-8s, share: 0.02-0.3 }
