{{- $behavior := dict
  "scaleUp" (dict "stabilizationWindowSeconds" 0 "tolerance" "0" "policies" (list (dict "type" "Pods" "value" 10 "periodSeconds" 15)))
  "scaleDown" (dict "stabilizationWindowSeconds" 0 "tolerance" "0" "policies" (list (dict "type" "Pods" "value" 1 "periodSeconds" 15))) }}
{{- if eq .Values.autoscale.by "hpa" }}
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: {{ .Release.Name }}
  labels:
    {{- include "ottla.labels" . | nindent 4 }}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: StatefulSet, name: {{ .Release.Name }}-broker}
  minReplicas: {{ .Values.brokers.count }}
  maxReplicas: {{ .Values.autoscale.max }}
  metrics:
  - type: External
    external:
      metric: {name: ottla_autoscale_desired_brokers}
      target: {type: AverageValue, averageValue: "1"}
  behavior: # without the usual tolerance: 1 more than 10 would be within it
    {{- toYaml $behavior | nindent 4 }}
---
apiVersion: apiregistration.k8s.io/v1
kind: APIService
metadata:
  name: v1beta1.external.metrics.k8s.io
  labels:
    {{- include "ottla.labels" . | nindent 4 }}
spec:
  group: external.metrics.k8s.io
  version: v1beta1
  groupPriorityMinimum: 100
  versionPriority: 100
  insecureSkipTLSVerify: true # each broker generates its own certificate
  service: {namespace: {{ .Release.Namespace }}, name: {{ .Release.Name }}, port: 9645}
{{- else if eq .Values.autoscale.by "keda" }}
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata:
  name: {{ .Release.Name }}
  labels:
    {{- include "ottla.labels" . | nindent 4 }}
spec:
  scaleTargetRef: {kind: StatefulSet, name: {{ .Release.Name }}-broker}
  minReplicaCount: {{ .Values.brokers.count }}
  maxReplicaCount: {{ .Values.autoscale.max }}
  pollingInterval: 15
  triggers:
  - type: metrics-api
    metadata:
      url: http://{{ .Release.Name }}.{{ .Release.Namespace }}.svc:9644/api/v1/autoscale
      valueLocation: desired
      targetValue: "1"
  advanced:
    horizontalPodAutoscalerConfig:
      behavior: # without the usual tolerance: 1 more than 10 would be within it
        {{- toYaml $behavior | nindent 8 }}
{{- end }}
