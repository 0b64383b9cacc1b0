#!/bin/sh
# Builds an optional addon from one C file: build-addon.sh TITLE SOURCE TARGET [--if-possible]. With that option, as
# `npm ci` passes it, a missing compiler or a failed compilation is not an error.
set -eu
cd "$(dirname "$0")/.."
title=$1
source=$2
target=$3
mode=${4:-}

give_up() {
  if [ "$mode" = --if-possible ]; then exit 0; fi
  echo "$title is not built: $1" >&2
  echo "install what is missing, for example with: apt-get install gcc libc6-dev" >&2
  exit 1
}

# The addon contains the checksum of its source, which src/base/addon.ts checks before it loads it.
stamp=sources-$(sha256sum <"$source" | cut -c -64)

# An addon from an archive may have been built for another architecture or C library.
if grep -qsaF "$stamp" "$target" && libraries=$(LC_ALL=C ldd "$target" 2>&1); then
  case $libraries in *'not found'*) ;; *) exit 0 ;; esac
fi

compiler=${CC:-cc}
command -v "$compiler" >/dev/null || give_up "there is no C compiler '$compiler'"
mkdir -p build
# The rename keeps another process from loading an incomplete file.
trap 'rm -f "$target.$$"' EXIT
# With `-z now`, a symbol that Node lacks fails the loading. Lazy binding would end the process at the first call.
echo "__attribute__((used)) static const char stamp[] = \"$stamp\";" |
  "$compiler" -std=gnu11 -O2 -fPIC -fvisibility=hidden -shared -pthread -Wall -Wextra -Wl,-z,relro,-z,now \
    "$source" -x c - -o "$target.$$" || give_up "it does not compile"
mv "$target.$$" "$target"
