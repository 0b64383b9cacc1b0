#!/bin/sh
# Builds each native library for which this host has a compiler and the headers, and skips the others.
set -eu
# The node's user must be able to load what root builds.
umask 022
for library in rados read-helper cipher trim; do
  sh "$(dirname "$0")/build-$library.sh" --if-possible
done
