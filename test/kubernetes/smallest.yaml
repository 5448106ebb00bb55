# Each value of the chart at its smallest. The others are empty by default.
image: b0
founders: 1
replicas: 1
storage: 1Mi
resources: null
env: null
backup: { schedule: "@yearly", keep: 1, folder: 1, storage: 1Mi }
