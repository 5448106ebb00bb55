# These values turn on every optional part of the chart.
imagePullSecrets: [{ name: registry }]
replicas: 5
separateMachines: true
storageClass: fast
env: [{ name: NODE_OPTIONS, value: --trace-warnings }]
volumes: [{ name: keys, secret: { secretName: keys } }]
volumeMounts: [{ name: keys, mountPath: /keys }]
podAnnotations: { example.com/port: 7301 }
topologySpreadConstraints: [{ maxSkew: 1, topologyKey: rack, whenUnsatisfiable: DoNotSchedule }]
nodeSelector: { pool: logs }
tolerations: [{ key: dedicated, operator: Exists }]
podSecurityContext: { runAsUser: null, runAsGroup: "", fsGroup: 2000 }
securityContext: { readOnlyRootFilesystem: false }
maintenance: true
backup: { schedule: "*/5 * * * *", storageClass: cheap }
monitoring: { podMonitor: true, rules: true, labels: { release: prometheus } }
