#!/usr/bin/env -S python3 -IS
"""A model of Kubernetes with one StatefulSet `k` of one pod, for the contract of its port. `--context` is the folder with its state.

It has what the port relies on: a write needs the latest version of its object, and a pod comes back from the template or from the current
revision, as `partition` says. While that folder has a file `held` no pod ends, and with `full` no object can be written.
"""

import fcntl
import hashlib
import json
import os
import subprocess
import sys

context, _namespace, verb, *words = sys.argv[1:]
os.chdir(context.removeprefix("--context="))
given = sys.stdin.read() if verb in ("create", "replace", "exec") or "--filename=-" in words else ""
lock = open("lock", "w")
fcntl.flock(lock, fcntl.LOCK_EX)
state = json.load(open("state.json"))


def note_revision(template):
    name = hashlib.sha256(json.dumps(template, sort_keys=True).encode()).hexdigest()[:8]
    state["revisions"][name] = {"kind": "ControllerRevision", "metadata": {"name": name}, "data": {"spec": {"template": template}}}
    return name


def reconcile():
    spec, status = state["StatefulSet"]["spec"], state["StatefulSet"]["status"]
    status["updateRevision"] = note_revision(spec["template"])
    status.setdefault("currentRevision", status["updateRevision"])
    if "Pod" not in state or "deletionTimestamp" in state["Pod"]["metadata"] and not os.path.exists("held"):
        partition = spec["updateStrategy"]["rollingUpdate"]["partition"]
        revision = status["currentRevision"] = status["currentRevision" if partition else "updateRevision"]
        state["Pod"] = {
            "kind": "Pod",
            "metadata": {"name": "k-0", "uid": state["stops"], "labels": {"controller-revision-hash": revision}},
            "spec": state["revisions"][revision]["data"]["spec"]["template"]["spec"],
            "status": {"containerStatuses": [{"name": "kafka", "state": {"running": {}}}]},
        }


def write(new):
    version = state.get(new["kind"], {"metadata": {}})["metadata"].get("resourceVersion")
    if os.path.exists("full") or new["metadata"].get("resourceVersion") != version:
        sys.exit("Error from server (Conflict)")
    new["metadata"]["resourceVersion"] = (version or 0) + 1
    state[new["kind"]] = new


reconcile()
if verb == "get":
    is_of_parts = "pods,controllerrevisions" in words
    items = [state["Pod"], *state["revisions"].values()] if is_of_parts else [state[it] for it in ("StatefulSet", "Secret") if it in state]
    print(json.dumps({"items": items}))
elif verb in ("create", "replace"):
    write(json.loads(given))
elif verb == "delete" and "secret" in words:
    state.pop("Secret", None)
elif verb == "delete":
    if json.loads(given)["preconditions"]["uid"] != state["Pod"]["metadata"]["uid"]:
        sys.exit("Error from server (Conflict)")
    state["stops"] += "deletionTimestamp" not in state["Pod"]["metadata"]
    state["Pod"]["metadata"]["deletionTimestamp"] = "now"
elif verb == "exec":
    subprocess.run(["sh"], input=f'ps() {{ echo $$ java kafka.Kafka "{os.getcwd()}/broker.properties"; }}\n{given}', text=True, check=True)
else:
    sys.exit(f"the model has no `{verb}`")
with open("state.new", "w") as file:
    json.dump(state, file)
os.replace("state.new", "state.json")
