#!/usr/bin/env bash
# Makes a base image for `docker build --build-arg BASE=NAME` from this host's own files, where none can be pulled: the checkout's Node 24,
# the host's npm with its settings, a shell and a few programs. The packages are in npm's cache, so that the build needs no network. It is for
# tests on this host: what npm is told here, the image tells too.
set -euo pipefail
cd "$(dirname "$0")/.."
name=${1:-archipelago-base}

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
root=$work/root
mkdir -p "$root"/{etc/ssl/certs,home/node,usr/{bin,lib,lib64,etc},var/cache/npm}
mkdir -m 1777 "$root/tmp"
ln -s usr/bin usr/lib usr/lib64 "$root"

# A program goes to the same place as here, with the libraries that it is linked to.
node=$(node_modules/.bin/node --print process.execPath)
cp "$node" "$root/usr/bin/node"
programs=(/bin/sh /usr/bin/{env,id,chown,mkdir,setsid,stat,sync})
cp --dereference "${programs[@]}" "$root/usr/bin"
ldd "$node" "${programs[@]}" | grep --only-matching '/lib[^ ]*' | sort --unique | xargs cp --dereference --parents --target-directory="$root"

npm=$(dirname "$(dirname "$(readlink --canonicalize "$(command -v npm)")")")
cp --recursive "$npm" "$root/usr/lib/npm"
ln -s ../lib/npm/bin/npm-cli.js "$root/usr/bin/npm"
settings=$(npm config get globalconfig)
if [ -e "$settings" ]; then cp "$settings" "$root/usr/etc/npmrc"; fi
cp --dereference /etc/ssl/certs/ca-certificates.crt "$root/etc/ssl/certs"

cp package.json package-lock.json "$work"
npm pkg delete --prefix "$work" optionalDependencies
npm ci --prefix "$work" --omit=dev --ignore-scripts --cache="$root/var/cache/npm" --silent
printf '\n%s\n%s\n' cache=/var/cache/npm prefer-offline=true >>"$root/usr/etc/npmrc"

# The user that Node's own images have.
user=node
printf '%s\n' root:x:0:0::/:/bin/sh "$user:x:1000:1000::/home/$user:/bin/sh" >"$root/etc/passwd"
printf '%s\n' root:x:0: "$user:x:1000:" >"$root/etc/group"
chown 1000:1000 "$root/home/$user"

tar --create --directory="$root" . | docker import - "$name"
