#!/usr/bin/env bash
# Cuts the power after commands, and compares their files. It runs under scripts/disk/with-disks.
# usage: written-files.sh NODE BALSA.js
#
# Each command has a disk to itself until the next cut, because its sync could save another's files.
set -eu
balsa=("$1" "$2")
power=$(realpath "$(dirname "$0")/../../scripts/disk/power")
cd "$EMULATED_DISKS"
export XDG_CONFIG_HOME=$PWD/2/new/config BALSA_ENDPOINTS=127.0.0.1:7101

run() { "${balsa[@]}" "$@" >&2; }

# A lock may come back after a cut, which does no harm.
files() { find -L 1 2 3 -type f ! -name LOCK -exec cksum {} + | sort -k 3; }

cut_after() {
  files >before
  "$power" off
  "$power" on
  if files | diff before -; then echo "kept: $1"; fi
}

start_node() {
  "${balsa[@]}" start --node-id n1 --data-dir data --encryption-key-file 1/new/keys >output 2>&1 &
  node=$!
  trap 'kill -9 $node' EXIT
  until grep -qs "serves clients" output; do kill -0 $node && sleep 0.05 || exit 1; done
}

# The key is behind two links and a read-only mount.
mkdir {1,2,3}/new read-only
printf '%064d\n' 7 >3/new/keys
mount --bind -o ro 3/new read-only
ln -s "$PWD/read-only/keys" 2/new/keys
ln -s ../../2/new/keys 1/new/keys
start_node
umount read-only
rmdir read-only
ln -s 3/new read-only
cut_after "the key"

run certs create n1 --dir 1/a/b/certs
run context add prod --endpoints "$BALSA_ENDPOINTS"
run certs token ci --out 3/ci.token
cut_after "certs create, context add, certs token"

run log create orders
run append --log orders one
run certs renew --dir 1/a/b/certs
run debug bundle --out 2/bundle.tar.gz
run backup create 3/a/b/backup
cut_after "certs renew, debug bundle, backup create"

run restore 3/a/b/backup --data-dir 1/c/d/data
run context use prod
kill $node
wait $node || true
trap - EXIT
cp -r data 3/rescued
sync -f 3
run rescue 3/rescued --cluster "$(grep -oPm 1 '"clusterId":"\K\w{8}' output)"
cut_after "restore, context use, rescue"
