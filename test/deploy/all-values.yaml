# These values turn on every optional part of the chart.
imagePullSecrets: [{ name: registry }]
replicas: 5
separateMachines: true
storageClass: fast
env: [{ name: NODE_OPTIONS, value: --trace-warnings }]
maintenance: true
backup: { schedule: "*/5 * * * *", storageClass: cheap }
monitoring: { podMonitor: true, rules: true, labels: { release: prometheus } }
