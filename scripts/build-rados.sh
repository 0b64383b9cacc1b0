#!/bin/sh
# Builds the binding to librados (src/blocker/rados/native), which the store `rados` needs. With --if-possible it does nothing, and says
# nothing, where librados-dev or a C++ compiler is missing: that is how `npm ci` calls it. Without, that is an error.
set -eu
cd "$(dirname "$0")/.."

optional=no
if [ "${1:-}" = --if-possible ]; then optional=yes; fi

give_up() {
  if [ "$optional" = yes ]; then exit 0; fi
  echo "the store 'rados' is not built: $1" >&2
  echo "install what is missing, for example with: apt-get install librados-dev g++" >&2
  exit 1
}

sources=src/blocker/rados/native
target=build/archipelago_rados.node
# The binding contains the checksum of its sources, which src/blocker/rados/binding.ts checks too. npm does not preserve modification times.
stamp=sources-$(cat "$sources/addon.cc" "$sources/node_api_subset.h" | sha256sum | cut -c -64)
# npm replaces the whole package directory in an upgrade. A copy next to it serves hosts that have no compiler any more.
saved=
case $(pwd -P) in */node_modules/archipelago) saved=../.archipelago-bindings/$stamp.node ;; esac

# A binding from an archive may have been built for another architecture or C library.
is_usable() {
  grep -qsaF "$stamp" "$1" && libraries=$(LC_ALL=C ldd "$1" 2>&1) && ! echo "$libraries" | grep -q 'not found'
}

compile() {
  compiler=${CXX:-g++}
  command -v "$compiler" >/dev/null || give_up "there is no C++ compiler '$compiler'"
  echo '#include <rados/librados.h>' | "$compiler" -E -x c++ - >/dev/null 2>&1 || give_up "there is no rados/librados.h"
  # The C++ header is optional, and that of a later Ceph may need a later C++ standard.
  compile_to "$1" || compile_to "$1" -DWITHOUT_LIBRADOSPP || give_up "it does not compile"
}

compile_to() { # FILE [OPTION]
  echo "__attribute__((used)) static const char stamp[] = \"$stamp\";" |
    "$compiler" -std=c++17 -O2 -fPIC -fvisibility=hidden -shared -Wall -Wextra -Wl,-z,relro,-z,now "$sources/addon.cc" -x c++ - -o "$@" -lrados
}

if ! is_usable "$target"; then
  mkdir -p build
  # Under its name only when it is whole: another process may load it meanwhile.
  trap 'rm -f "$target.$$"' EXIT
  if is_usable "$saved"; then cp "$saved" "$target.$$"; else compile "$target.$$"; fi
  mv "$target.$$" "$target"
fi
if [ -n "$saved" ] && ! is_usable "$saved"; then
  install -D -m 644 "$target" "$saved.$$"
  mv "$saved.$$" "$saved"
fi
