# Two faults at a time, of all kinds. On a cluster that is not the driver's own (`cluster up`) those
# that it cannot inject there are left out, and it says so.
summary: All faults of all kinds, two at a time
calm: 200ms-2s
at-once: 2
logs: 2
faults:
  - { do: kill, node: leader, for: 200ms-3s }
  - { do: kill, node: follower, for: 200ms-5s }
  - { do: kill-all, for: 100ms-1s }
  - { do: pause, node: leader, for: 200ms-4s }
  - { do: pause, node: follower, for: 1s-5s }
  - { do: throttle, node: any, for: 1s-5s, share: 0.02-0.3 }
  - { do: restart, node: any, for: 500ms-1s }
  - { do: transfer, node: follower, for: 100ms-1s }
  - { do: isolate, node: leader, for: 1s-5s }
  - { do: isolate, node: follower, for: 1s-5s }
  - { do: mute, node: leader, for: 1s-5s }
  - { do: deaf, node: any, for: 1s-5s }
  - { do: ring, for: 1s-4s }
  - { do: delay, node: any, for: 1s-4s, by: 20ms-400ms }
  - { do: reset, node: any, for: 500ms-2s }
  - { do: sync-error, node: any, for: 500ms-3s }
  - { do: no-space, node: any, for: 500ms-3s }
  - { do: hang, node: any, for: 1s-4s }
  - { do: slow-sync, node: any, for: 1s-5s, by: 20ms-300ms }
  - { do: short-write, node: any, for: 1s-5s }
  - { do: low-space, node: any, for: 1s-4s }
