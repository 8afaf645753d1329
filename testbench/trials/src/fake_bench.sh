#!/bin/sh
# Stands in for the test bench in this crate's tests, and records its calls.
echo "$*" >>"$0.calls"
[ "$1" = succeed ]
