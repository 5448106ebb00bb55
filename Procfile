n1: exec bin/balsa start --config cluster/n1.yaml
n2: exec bin/balsa start --config cluster/n2.yaml
n3: exec bin/balsa start --config cluster/n3.yaml
