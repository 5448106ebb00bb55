#!/bin/sh
# Replaces the pods that do not run the newest template of balsa.yaml, one at a time. It deletes a
# pod only when `balsa check --stop` agrees. After an interruption, run it again.
# usage: deploy/kubernetes/rollout.sh [OPTIONS OF KUBECTL, such as --context NAME]
# ROLLOUT_TIMEOUT is the number of seconds that each step may take (default: 600).
set -eu
timeout=${ROLLOUT_TIMEOUT:-600}

# Repeats a command until it succeeds. The functions below take the options of kubectl.
wait_until() {
  what=$1
  shift
  echo "waiting until $what"
  deadline=$(($(date +%s) + timeout))
  until output=$("$@" 2>&1); do
    if [ "$(date +%s)" -ge "$deadline" ]; then
      printf '%s\n' "$output" "gave up waiting until $what; repair that, and run this again" >&2
      exit 1
    fi
    sleep 2
  done
}

set_field() {
  field=$1
  shift
  kubectl "$@" get statefulset balsa -o "jsonpath={$field}"
}

has_seen_template() {
  [ "$(set_field .status.observedGeneration "$@")" -ge "$generation" ]
}

# Prints the revision of $pod and whether it is ready, or nothing while there is no such pod.
pod_state() {
  hash='{.metadata.labels.controller-revision-hash}'
  ready='{.status.conditions[?(@.type=="Ready")].status}'
  kubectl "$@" get pod "$pod" --ignore-not-found -o "jsonpath=$hash $ready"
}

is_updated() {
  [ "$(pod_state "$@")" = "$revision True" ] && return
  echo "see: kubectl describe pod $pod, and: kubectl logs $pod"
  return 1
}

# Asks in the first pod that can answer. Exit code 5 is a no.
may_stop() {
  for asked in $pods; do
    [ "$asked" != "$pod" ] || continue
    code=0
    kubectl "$@" exec "$asked" -c balsa -- balsa check --stop "$pod" || code=$?
    case $code in 0 | 5) return "$code" ;; esac
  done
  return 1
}

generation=$(set_field .metadata.generation "$@")
wait_until "Kubernetes has seen the template" has_seen_template "$@"
revision=$(set_field .status.updateRevision "$@")
replicas=$(set_field .spec.replicas "$@")

# Pods that are not ready go first: no other may stop, and the new template may be their repair.
pods=
for number in $(seq 0 $((replicas - 1))); do
  pod=balsa-$number
  state=$(pod_state "$@")
  case $state in
    *" True") pods="$pods $pod" ;;
    *) pods="$pod $pods" ;;
  esac
done

for pod in $pods; do
  state=$(pod_state "$@")
  if [ -n "$state" ] && [ "${state%% *}" != "$revision" ]; then
    wait_until "the others can go on without $pod" may_stop "$@"
    kubectl "$@" delete pod "$pod"
  fi
  wait_until "$pod is updated and ready" is_updated "$@"
done
echo "all pods run $revision"
