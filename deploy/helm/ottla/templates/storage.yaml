{{- /* Kubernetes refuses a change of a StatefulSet's volumeClaimTemplates, and names no remedy. By then Helm
       has applied the other manifests. helm template and Argo CD cannot look up the installed size. */}}
{{- range $role := list "controller" "broker" }}
{{- $name := printf "%s-%s" $.Release.Name $role }}
{{- with lookup "apps/v1" "StatefulSet" $.Release.Namespace $name }}
{{- $value := printf "%ss.storage" $role }}
{{- $wanted := (get $.Values (printf "%ss" $role)).storage }}
{{- $installed := (first .spec.volumeClaimTemplates).spec.resources.requests.storage }}
{{- $growth := subf (include "ottla.bytes" $wanted) (include "ottla.bytes" $installed) }}
{{- if lt $growth 0.0 }}
{{- fail (printf "%s is %s, and the volumes of %s have %s. Volumes cannot shrink: set %s=%s" $value $wanted $name $installed $value $installed) }}
{{- else if gt $growth 0.0 }}
{{- $kubectl := printf "kubectl -n %s" $.Release.Namespace }}
{{- $claims := printf "%s get pvc -o name -l app.kubernetes.io/instance=%s,app.kubernetes.io/component=%s" $kubectl $.Release.Name $role }}
{{- fail (join "\n" (list
  (printf "%s is %s, and the volumes of %s have %s. Kubernetes cannot change that in a StatefulSet." $value $wanted $name $installed)
  "Enlarge the volumes, and delete the StatefulSet without its pods:"
  (printf `  %s patch $(%s) -p '{"spec": {"resources": {"requests": {"storage": "%s"}}}}'` $kubectl $claims $wanted)
  (printf "  %s delete statefulset %s --cascade=orphan" $kubectl $name)
  "Then repeat this upgrade at once. See: ottla help kubernetes-volumes")) }}
{{- end }}
{{- end }}
{{- end }}
