n1: exec bin/balsa start --config cluster/n1.yaml --log-format human
n2: exec bin/balsa start --config cluster/n2.yaml --log-format human
n3: exec bin/balsa start --config cluster/n3.yaml --log-format human
