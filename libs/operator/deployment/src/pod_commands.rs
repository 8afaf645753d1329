//! The commands that start and stop a controller in its pod.

/// The command that makes `kubernetes/supervisor.sh` start the controller. `{config}` is the controller's file.
pub(crate) const START_COMMAND: &str = "touch \"$(dirname {config})/enabled\"";

/// The command that stops the controller, keeps the supervisor from restarting it, and waits until it has ended.
pub(crate) const STOP_COMMAND: &str = "rm -f \"$(dirname {config})/enabled\"; pid=; \
    while [ -e /tmp/controller.pid ]; do [ -n \"$pid\" ] || { pid=$(cat /tmp/controller.pid) && kill $pid; }; sleep 0.1; done";
