#!/bin/sh
# Replaces the pods that do not run the newest template, one at a time. It deletes a member's
# pod only when `balsa check --stop` agrees, or it is alone. After an interruption, run it again.
# usage: deploy/kubernetes/rollout.sh [OPTIONS OF KUBECTL, such as --context NAME]
# ROLLOUT_TIMEOUT is the number of seconds that each step may take (default: 600).
# STATEFULSET is the name of the cluster (default: balsa).
set -eu
name=${STATEFULSET:-balsa}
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
  kubectl "$@" get statefulset "$name" -o "jsonpath={$field}"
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

# Runs a command of balsa in the first other pod that can answer. Founders come first, because a
# later pod may not have joined. Exit code 5 is a no, and 3 is an invalid value.
ask() {
  words=$1
  shift
  for asked in $all; do
    [ "$asked" != "$pod" ] || continue
    code=0
    # shellcheck disable=SC2086 # The command is a list of words.
    kubectl "$@" exec "$asked" -c balsa -- balsa $words || code=$?
    case $code in 0 | 3 | 5) return "$code" ;; esac
  done
  return 1
}

# A pod that was never added, or was removed, does not become ready, and no log needs it.
# The list alone may be outdated, but `check` refuses a name only while there is a leader.
is_no_member() {
  members=$(ask "members list" "$@") || return 1
  if echo "$members" | grep -q "^$pod "; then return 1; fi
  ! ask "check --stop $pod" "$@" && [ "$code" = 3 ]
}

# A single pod has no others to wait for, so its logs pause until it is back.
may_stop() {
  [ "$replicas" = 1 ] || ask "check --stop $pod" "$@" || is_no_member "$@"
}

is_updated() {
  case $(pod_state "$@") in
    "$revision True") return ;;
    "$revision "*) is_no_member "$@" && return ;;
  esac
  echo "see: kubectl describe pod $pod, and: kubectl logs $pod"
  return 1
}

generation=$(set_field .metadata.generation "$@")
wait_until "Kubernetes has seen the template" has_seen_template "$@"
revision=$(set_field .status.updateRevision "$@")
replicas=$(set_field .spec.replicas "$@")
all=$(seq -f "$name-%g" 0 $((replicas - 1)))

# Pods that are not ready go first: no other may stop, and the new template may be their repair.
pods=
for pod in $all; do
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
    # kubectl can wait for ever if the new pod takes the name at once.
    kubectl "$@" delete pod "$pod" --wait=false
  fi
  wait_until "$pod is updated, and ready if it is a member" is_updated "$@"
done
echo "all pods run $revision"
