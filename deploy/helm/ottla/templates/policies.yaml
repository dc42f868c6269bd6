{{- /* The metadata of a policy and of its binding. They are cluster-scoped, so the name has the namespace.
       They outlive the release: once no binding is left for a kind of parameter, an API server never
       updates its cache of that kind again (kubernetes/kubernetes#130887), and after a reinstallation the
       policy would go by stale budgets. */ -}}
{{- define "ottla.policyMetadata" }}
metadata:
  name: {{ .name }}
  labels:
    {{- include "ottla.labels" .root | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-wave: "-1" # before the StatefulSets
{{- end }}

{{- if ne (toString .Values.admissionPolicies) "false" }}
{{- $updates := printf "%s.%s.ottla-updates" .Release.Name .Release.Namespace }}
{{- $replicas := printf "%s.%s.ottla-replicas" .Release.Name .Release.Namespace }}
# Without the feature gate MaxUnavailableStatefulSet, a rolling update stops the last pod even though
# another one is down. This makes the StatefulSet controller respect the disruption budget.
# The budget of a StatefulSet that is scaled to zero allows no disruption, and does not count.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
{{- include "ottla.policyMetadata" (dict "root" . "name" $updates) }}
spec:
  paramKind: {apiVersion: policy/v1, kind: PodDisruptionBudget}
  matchConstraints:
    resourceRules:
    - {apiGroups: [""], apiVersions: [v1], operations: [DELETE], resources: [pods]}
    objectSelector:
      matchLabels:
        {{- include "ottla.labels" . | nindent 8 }}
  matchConditions:
  - name: by-the-statefulset-controller
    expression: request.userInfo.username in ['system:serviceaccount:kube-system:statefulset-controller', 'system:kube-controller-manager']
  - name: the-pod-is-ready
    expression: >-
      !has(oldObject.metadata.deletionTimestamp) && has(oldObject.status.conditions) &&
      oldObject.status.conditions.exists(c, c.type == 'Ready' && c.status == 'True')
  validations:
  - expression: >-
      !oldObject.metadata.ownerReferences.exists(owner, owner.name == params.metadata.name) ||
      params.status.disruptionsAllowed > 0 ||
      has(params.status.observedGeneration) && params.status.expectedPods == 0
    message: another pod of this StatefulSet is down; this one is stopped when that one is ready again
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
{{- include "ottla.policyMetadata" (dict "root" . "name" $updates) }}
spec:
  policyName: {{ $updates }}
  validationActions: [Deny]
  paramRef: # in the pod's namespace
    parameterNotFoundAction: Allow
    selector:
      matchLabels:
        {{- include "ottla.labels" . | nindent 8 }}
---
# When a manifest stops naming spec.replicas, as it does for an autoscaler, Kubernetes resets it to 1.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
{{- include "ottla.policyMetadata" (dict "root" . "name" $replicas) }}
spec:
  matchConstraints:
    resourceRules:
    - {apiGroups: [apps], apiVersions: [v1], operations: [UPDATE], resources: [statefulsets]}
    objectSelector:
      matchLabels:
        {{- include "ottla.labels" . | nindent 8 }}
  validations:
  - expression: object.spec.replicas != 1 || oldObject.spec.replicas <= 1
    message: >-
      this would reset spec.replicas to 1, and stop nodes that hold data; to hand the field over to an
      autoscaler, see "Argo CD and helm template" in ottla's docs/reference/helm-chart.md
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
{{- include "ottla.policyMetadata" (dict "root" . "name" $replicas) }}
spec:
  policyName: {{ $replicas }}
  validationActions: [Deny]
{{- end }}
