{{- /* The variables before, after, managed and changed, by which an admission policy sees what a daemon has changed in an object's metadata. */}}
{{- define "ovn-dhcp-ipam.metadataChanges" -}}
# A policy sees an object after the cluster's mutating webhooks have changed it, and must not blame the daemon for their changes.
# The API server lists what a client has set in managedFields before it calls the webhooks, so what no entry lists is a webhook's.
- name: before
  expression: 'oldObject == null ? dyn({}) : dyn(oldObject.metadata)'
- name: after
  expression: dyn(object.metadata)
# The metadata that each entry lists. If the API server has left the entries as they were, it may have failed to track this
# request. It can also lose the request's entry when it merges those of updates down to ten, if the client has sent entries of its
# own, which only a subresource ignores. The variable is empty in both cases, and all changes count as the daemon's.
- name: managed
  expression: >-
    variables.after.?managedFields == variables.before.?managedFields ||
    request.?subResource.orValue("") == "" && size(variables.after.?managedFields.orValue([]).filter(entry, entry.operation == "Update")) >= 10 ? [] :
    variables.after.?managedFields.orValue([]).map(entry, entry.fieldsV1.exists(k, k.startsWith("f:")), entry.fieldsV1[?"f:metadata"].orValue({}))
# Four lists: the labels, annotations, finalizers and owners that the daemon has added, changed or removed. So that nothing
# escapes, they also have kubectl's annotation, which an apply rewrites untracked, and owners whose UID JSON might spell differently.
- name: changed
  expression: >-
    ["labels", "annotations", "finalizers", "ownerReferences"].map(field,
    variables.before[?field].orValue(dyn([])).filter(k, !(k in variables.after[?field].orValue(dyn([])))) +
    variables.after[?field].orValue(dyn([])).filter(k,
    (!(k in variables.before[?field].orValue(dyn([]))) || field in ["labels", "annotations"] && variables.before[field][k] != variables.after[field][k]) &&
    (size(variables.managed) == 0 || field == "annotations" && k == "kubectl.kubernetes.io/last-applied-configuration" ||
    field == "ownerReferences" && !k.uid.matches("^[-0-9a-f]+$") || variables.managed.exists(fields, "f:" + field in fields &&
    (field == "ownerReferences" ? 'k:{"uid":"' + k.uid + '"}' : field == "finalizers" ? 'v:"' + k + '"' : "f:" + k) in fields["f:" + field]))))
{{- end }}

{{- /* The names of the ValidatingAdmissionPolicyBindings that come with the node daemon, separated by commas. "health" looks for them. */}}
{{- define "ovn-dhcp-ipam.admissionBindings" -}}
{{- $names := list }}
{{- range list "admission.yaml" "admission-controller.yaml" "admission-kubevirt.yaml" "admission-namespace.yaml" }}
{{- range regexFindAll "kind: ValidatingAdmissionPolicyBinding\nmetadata:\n  name: .*" (include (print $.Template.BasePath "/" .) $) -1 }}
{{- $names = append $names (last (splitList " " .)) }}
{{- end }}
{{- end }}
{{- join "," (sortAlpha $names) }}
{{- end }}
