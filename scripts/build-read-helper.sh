#!/bin/sh
# Builds the optional read helper of the `file` store (src/blocker/file/native). With --if-possible, as `npm ci` calls
# it, a missing compiler or a failed compilation is not an error.
exec sh "$(dirname "$0")/build-addon.sh" "the read helper of the store 'file'" \
  src/blocker/file/native/reads.c build/archipelago_reads.node "$@"
