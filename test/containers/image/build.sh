#!/usr/bin/env bash
# test/containers/image/build.sh [ARGUMENTS OF DOCKER BUILD]
# Builds deploy/Dockerfile on a base image of this machine's Node, npm and shell. Only npm fetches
# anything, from the registry that it uses on this machine. Without arguments, it builds only
# the base image.
set -eu
root=$(realpath "$(dirname "$0")/../../..")
export DOCKER_BUILDKIT=0

# Test files build at the same time; the second one finds every layer in the engine's cache.
exec 9<"$root/deploy/Dockerfile"
flock 9

registry=$(npm config get registry)
made_of=$({
  node --version && npm --version && echo "$registry"
  cat "$root"/test/containers/image/* "${NODE_EXTRA_CA_CERTS:-/dev/null}"
} | cksum | tr ' ' -)

# add PROGRAM PLACE: copies a program with the libraries that it loads.
add() {
  install -D -m 755 "$1" "$base$2"
  for library in $(ldd "$1" | grep -o '/[^ ]*'); do
    # The image lacks this machine's list of further folders with libraries.
    [[ $library =~ ^(/usr)?/lib ]] && place=$library || place=/usr/lib/${library##*/}
    install -D "$library" "$base$place"
  done
}

if [ -z "$(docker images --quiet --filter "label=made-of=$made_of" balsa-base:test)" ]; then
  base=$(mktemp -d)
  trap 'rm -rf "$base"' EXIT
  mkdir -p "$base"/{etc,home/node,root,usr/local/bin,usr/local/lib/node_modules}
  mkdir -m 1777 "$base/tmp"
  add "$(node -p process.execPath)" /usr/local/bin/node
  add /bin/sh /bin/sh
  for name in env install ln; do add "$(type -P "$name")" "/usr/bin/$name"; done
  cp -rL "$(dirname "$(realpath "$(type -P npm)")")/.." "$base/usr/local/lib/node_modules/npm"
  ln -s ../lib/node_modules/npm/bin/npm-cli.js "$base/usr/local/bin/npm"

  printf 'root:x:0:0::/root:/bin/sh\nnode:x:1000:1000::/home/node:/bin/sh\n' >"$base/etc/passwd"
  printf 'root:x:0:\nnode:x:1000:\n' >"$base/etc/group"
  printf 'registry=%s\nupdate-notifier=false\n' "$registry" >"$base/root/.npmrc"
  cat "${NODE_EXTRA_CA_CERTS:-/dev/null}" >"$base/etc/authorities.crt"

  docker build --quiet --tag balsa-base:test --label "made-of=$made_of" \
    --file "$root/test/containers/image/Dockerfile" "$base"
fi
[ $# -eq 0 ] || docker build --quiet --build-arg NODE=balsa-base:test --network host "$@"
