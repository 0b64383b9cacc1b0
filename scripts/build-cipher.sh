#!/bin/sh
# Builds the optional native cipher of encrypted stores. It takes the option --if-possible of build-addon.sh.
exec sh "$(dirname "$0")/build-addon.sh" "the native cipher" \
  src/blocker/encryption/native/xts.c build/archipelago_xts.node "$@"
