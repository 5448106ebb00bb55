#!/bin/sh
# Makes the missing certificates for a number of pods, the admin pod and Prometheus, in the folder
# certs/NAMESPACE/NAME. Then it stores them in the cluster's three secrets, without ca.key.
# usage: deploy/kubernetes/certs.sh PODS [OPTIONS OF KUBECTL, such as --context NAME]
# STATEFULSET is the name of the cluster (default: balsa).
set -eu
case ${1:-} in '' | 0* | *[!0-9]*)
  echo "usage: $0 PODS [OPTIONS OF KUBECTL]" >&2
  exit 1
  ;;
esac
name=${STATEFULSET:-balsa}
last=$(($1 - 1))
shift

# The name is that of a service. With a pod's number it is a node's id, of at most 32 characters.
longest=$((32 - 1 - ${#last}))
if [ "${#name}" -gt "$longest" ]; then
  echo "STATEFULSET: $name-$last is too long for a node's id, which has at most 32 characters" >&2
  echo "choose a name of at most $longest characters for the release" >&2
  exit 1
fi
if ! echo "$name" | LC_ALL=C grep -Eqx '[a-z]([a-z0-9-]*[a-z0-9])?'; then
  echo "STATEFULSET: \"$name\" cannot be the name of a service and its nodes" >&2
  echo "use lower-case letters, digits and inner hyphens for the release, and begin with a letter" >&2
  exit 1
fi
pods=$(seq -f "$name-%g" 0 "$last")

# A dry run tells which namespace the options and the context select.
namespace=$(kubectl "$@" create secret generic "$name-probe" --dry-run=server -o 'jsonpath={.metadata.namespace}')
folder=certs/$namespace/$name

# npm deletes what is in node_modules, so the folder there is only a link to one in the project.
here=$(pwd -P)/
project=${here%%/node_modules/*}
if [ "$project" != "$here" ] && [ ! -L certs ] && [ ! -L "$folder" ]; then
  if [ ! -e "$folder" ] && (umask 077 && mkdir -p "$project/$folder" "certs/$namespace"); then
    ln -s "$project/$folder" "$folder"
    echo "$folder is a link to $project/$folder; keep a safe copy of that folder"
  else
    echo "warning: \`npm ci\` deletes $here$folder, and ca.key with it" >&2
    echo "move it to $project/$folder, and run this again" >&2
  fi
fi

stored=$(kubectl "$@" get secret "$name-certs" --ignore-not-found -o name)
if [ -n "$stored" ] && [ ! -e "$folder/ca.crt" ]; then
  echo "$folder has no ca.crt, but $stored exists, and a new authority would lock out its clients" >&2
  echo "copy the cluster's certificates and ca.key into that folder, and run this again" >&2
  exit 1
fi

service=$name.$namespace.svc
missing=
for client in admin monitor; do
  [ -e "$folder/$client.crt" ] || missing="$missing --client=$client"
done
for pod in $pods; do
  hosts=$pod.$service,$pod.$service.cluster.local,$service,$service.cluster.local
  [ -e "$folder/$pod.crt" ] || missing="$missing $pod=$hosts"
done
# shellcheck disable=SC2086 # These are lists of words.
[ -z "$missing" ] || "$(dirname "$0")/../../bin/balsa" certs create $missing --dir "$folder"

# shellcheck disable=SC2086
store() {
  secret=$1
  files=$(printf ' --from-file=%s' "$folder/ca.crt" $2.crt $2.key)
  shift 2
  kubectl "$@" create secret generic "$secret" $files --dry-run=client -o yaml |
    kubectl "$@" apply --server-side --force-conflicts -f -
}
store "$name-certs" "$folder/$name-[0-9]*" "$@"
store "$name-admin" "$folder/admin" "$@"
store "$name-monitor" "$folder/monitor" "$@"
