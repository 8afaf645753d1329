#!/bin/sh
# Stands in for `kubectl get`. The context is a folder with a file KIND/NAME for each object.
cd "${1#--context=}" || exit
for word; do [ ! -f "$word" ] || cat "$word"; done
