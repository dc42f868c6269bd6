{{- $replicas := .Values.brokers.count }}
{{- if .Values.autoscale.by }}
{{- /* The number belongs to the autoscaler: a lower one would remove brokers that hold data. helm upgrade
       repeats the current number, because removing the field would reset it to 1. helm template and
       Argo CD cannot look it up, and leave the field out. */}}
{{- $replicas = ((lookup "apps/v1" "StatefulSet" .Release.Namespace (printf "%s-broker" .Release.Name)).spec).replicas }}
{{- /* A StatefulSet that was deleted with --cascade=orphan, to enlarge its volumes, has left its pods. The
       new one must keep them all. */}}
{{- if kindIs "invalid" $replicas }}
{{- range (lookup "v1" "Pod" .Release.Namespace "").items }}
{{- if regexMatch (printf "^%s-broker-[0-9]+$" (regexQuoteMeta $.Release.Name)) .metadata.name }}
{{- $replicas = splitList "-" .metadata.name | last | atoi | add1 | max $replicas $.Values.brokers.count }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- include "ottla.statefulset" (dict "root" . "role" "broker" "values" .Values.brokers "replicas" $replicas) }}
