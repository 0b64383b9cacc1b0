#!/bin/sh
# Builds the optional memory trimmer (src/base/native). With --if-possible, as `npm ci` calls it, a missing compiler
# or a failed compilation is not an error.
exec sh "$(dirname "$0")/build-addon.sh" "the memory trimmer" \
  src/base/native/trim.c build/archipelago_trim.node "$@"
