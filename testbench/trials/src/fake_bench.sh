#!/bin/sh
# Stands in for the test bench in this crate's tests, and records its calls.
echo "$*" >>"$0.calls"
case "$*" in
    succeed*) exit 0 ;;
    *--list) exec printf 'cases %s\n' good unwanted bad unreached ;;
    cases*) echo '{"parts":[{"scenarios":[{"scenario":"good","result":"holds","checks":[{}]},{"scenario":"bad","result":"broken","checks":[{}]}]}]}' ;;
    rootless*) echo '{"parts":[{"result":"not run","no_machines":"no root"}]}' ;;
esac
exit 1
