//! The commands that start and stop a controller in its pod.

/// The commands for `kubernetes/supervisor.sh`. `{config}` is the controller's file.
pub(crate) const START_COMMAND: &str = "touch \"$(dirname {config})/enabled\"";

pub(crate) const STOP_COMMAND: &str = "rm -f \"$(dirname {config})/enabled\"; pid=; \
    while [ -e /tmp/controller.pid ]; do [ -n \"$pid\" ] || { pid=$(cat /tmp/controller.pid) && kill $pid; }; sleep 0.1; done";
