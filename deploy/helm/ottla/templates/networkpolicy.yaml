{{- $policy := .Values.networkPolicy | default dict }}
{{- $authenticates := include "ottla.authenticates" (dict "root" . "listener" "internal") }}
{{- if ne (toString $policy.enabled) "false" }}
# Who may connect to the nodes. Policies add up, so one of your own can open further ports.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ .Release.Name }}
  labels:
    {{- include "ottla.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "ottla.labels" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
  # The nodes. No other pod reaches the controllers.
  - from:
    - podSelector:
        matchLabels:
          {{- include "ottla.labels" . | nindent 10 }}
    ports:
    - port: 9092
    - port: 9093
  # Clients.
  - ports:
    - port: 9092
    {{- if (.Values.schemaRegistry).enabled }}
    - port: 8081
    {{- end }}
    {{- if or $policy.clients (not $authenticates) }}
    from:
    - podSelector: {} # this namespace
    {{- with $policy.clients }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
    {{- end }}
  # The console and the metrics. No policy applies to the kubelet's probes.
  - ports:
    - port: 9644
    - port: 9645
    {{- /* The chart cannot know where Prometheus or an autoscaler runs. */}}
    {{- if not (or $authenticates (.Values.podMonitor).enabled .Values.autoscale.by) }}
    from:
    - podSelector: {} # this namespace
    {{- with $policy.clients }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
    {{- end }}
  {{- if (.Values.external).type }}
  # Clients outside.
  - ports:
    - port: 9094
  {{- end }}
{{- end }}
