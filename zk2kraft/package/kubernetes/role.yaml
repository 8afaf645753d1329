# All rights that zk2kraft needs for a StatefulSet with the name `kafka`. docs/guides/kubernetes.md says how to use this file.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: zk2kraft
rules:
  # The brokers' StatefulSet is changed, but never created or deleted.
  - apiGroups: [apps]
    resources: [statefulsets]
    resourceNames: [kafka]
    verbs: [get, update]
  - apiGroups: [apps]
    resources: [controllerrevisions]
    verbs: [list]
  # The brokers' new files, and what the controllers get. kubectl lists and watches an object to wait for it.
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: [kafka-kraft, kafka-controller]
    verbs: [get, list, watch, update, patch, delete]
  - apiGroups: ["", apps, policy]
    resources: [services, statefulsets, poddisruptionbudgets]
    resourceNames: [kafka-controller]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [networking.k8s.io]
    resources: [networkpolicies]
    resourceNames: [kafka-controller-ingress]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    resourceNames: [data-kafka-controller-0, data-kafka-controller-1, data-kafka-controller-2]
    verbs: [get, list, watch, delete]
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [kafka-kraft]
    verbs: [get]
  # Kubernetes can't limit this to a name.
  - apiGroups: [""]
    resources: [secrets, configmaps]
    verbs: [create]
  # They show which labels the controllers must not have, and who may reach them.
  - apiGroups: ["", networking.k8s.io]
    resources: [services, networkpolicies]
    verbs: [list]
  # Brokers are restarted by deleting their pods, and each smoke test has a pod with a name of its own.
  - apiGroups: [""]
    resources: [pods]
    verbs: [get, list, watch, create, delete]
  - apiGroups: [""]
    resources: [pods/exec]
    verbs: [get, create]
  - apiGroups: [""]
    resources: [pods/log]
    verbs: [get]
  # They say why a pod does not start.
  - apiGroups: [""]
    resources: [events]
    verbs: [list]
