// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package packed stores pods in little memory, for a zone's controller, which has to know the pods of the whole cluster.
//
// The labels and annotations of most pods differ only in their addresses, times and numbers. The text around these is
// stored once for all pods that have it.
package packed

import (
	"encoding/binary"
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unique"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/namedport"
)

// Pod holds the parts of a pod that the controller reads. It is immutable.
type Pod struct {
	// text has the key, the UID and the variables of the templates, of which those of the labels come first. Separate strings
	// would take more memory than the offsets.
	text                          string
	uidAt, variablesAt, labelsEnd uint32

	templates unique.Handle[templates]
	created   metav1.Time
	deleted   *metav1.Time
	placement unique.Handle[placement]
	ports     namedport.List
}

type templates struct {
	labels, annotations unique.Handle[string]
	owners              unique.Handle[string] // as JSON
}

type placement struct {
	node  string
	phase corev1.PodPhase
}

// NewPod packs a pod's name, UID, times of creation and deletion, labels, annotations, owners, node, named ports and phase.
func NewPod(pod *corev1.Pod) *Pod {
	p := &Pod{
		created:   pod.CreationTimestamp,
		deleted:   pod.DeletionTimestamp,
		placement: unique.Make(placement{pod.Spec.NodeName, pod.Status.Phase}),
		ports:     namedport.Of(pod),
	}
	key := pod.Namespace + "/" + pod.Name
	p.uidAt = uint32(len(key))
	p.variablesAt = p.uidAt + uint32(len(pod.UID))

	var texts packer
	if owner := metav1.GetControllerOfNoCopy(pod); owner != nil {
		texts.ownerName = owner.Name
	}
	var t templates
	t.labels = texts.templateOfMap(pod.Labels)
	p.labelsEnd = p.variablesAt + uint32(len(texts.joinedVariables()))
	t.annotations = texts.templateOfMap(pod.Annotations)
	owners, _ := json.Marshal(pod.OwnerReferences) // strings and booleans can't fail
	t.owners = unique.Make(texts.templateOf(string(owners)))
	p.templates = unique.Make(t)
	p.text = key + string(pod.UID) + texts.joinedVariables()
	return p
}

// Unpack returns a pod with the fields that NewPod has packed. The caller must not modify it.
func (p *Pod) Unpack() *corev1.Pod {
	pod := &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{
			UID:               types.UID(p.text[p.uidAt:p.variablesAt]),
			CreationTimestamp: p.created,
			DeletionTimestamp: p.deleted,
			OwnerReferences:   p.owners(),
			Labels:            p.Labels().Unpack(),
			Annotations:       p.annotations().Unpack(),
		},
		Spec:   corev1.PodSpec{NodeName: p.Node(), Containers: p.ports.Containers()},
		Status: corev1.PodStatus{Phase: p.placement.Value().phase},
	}
	pod.Namespace, pod.Name = p.Name()
	return pod
}

// Key returns "namespace/name". Like the results of Name, it takes no further memory.
func (p *Pod) Key() string { return p.text[:p.uidAt] }

// Name returns the pod's namespace and name.
func (p *Pod) Name() (namespace, name string) {
	namespace, name, _ = strings.Cut(p.Key(), "/")
	return namespace, name
}

// Node returns the name of the pod's node.
func (p *Pod) Node() string { return p.placement.Value().node }

// Labels returns the pod's labels.
func (p *Pod) Labels() Map { return Map{p.templates.Value().labels, p.text[p.variablesAt:p.labelsEnd]} }

func (p *Pod) annotations() Map { return Map{p.templates.Value().annotations, p.text[p.variablesAt:]} }

func (p *Pod) owners() (owners []metav1.OwnerReference) {
	text := fillTemplate(p.templates.Value().owners.Value(), splitVariables(p.text[p.variablesAt:]))
	_ = json.Unmarshal([]byte(text), &owners) // can't fail, because NewPod has encoded the text
	return owners
}

// Equal reports whether two pods have the same fields.
func (p *Pod) Equal(other *Pod) bool {
	return p.text == other.text && p.uidAt == other.uidAt && p.created.Equal(&other.created) &&
		p.variablesAt == other.variablesAt && p.templates == other.templates &&
		p.placement == other.placement && p.ports == other.ports && p.deleted.Equal(other.deleted)
}

// Map is a packed map of strings. If two Maps are ==, their maps are equal.
type Map struct {
	// template has a field for each key and one for the template of its value. Similar maps share it.
	template  unique.Handle[string]
	variables string
}

// templateOfMap returns the template for a Map.
func (p *packer) templateOfMap(m map[string]string) unique.Handle[string] {
	template := make([]byte, 0, 1024)
	for _, key := range slices.Sorted(maps.Keys(m)) {
		template = appendField(template, key)
		template = appendField(template, p.templateOf(m[key]))
	}
	return unique.Make(string(template))
}

// Unpack returns the map; nil if it is empty.
func (m Map) Unpack() map[string]string {
	template := m.template.Value()
	if template == "" {
		return nil
	}
	out := map[string]string{}
	variables := splitVariables(m.variables)
	for template != "" {
		var key, value string
		key, template = cutField(template)
		value, template = cutField(template)
		out[key] = fillTemplate(value, variables)
	}
	return out
}

// appendField appends the length of a text in four bytes, and then the text.
func appendField(to []byte, text string) []byte {
	return append(binary.BigEndian.AppendUint32(to, uint32(len(text))), text...)
}

// cutField returns the text of the first field, and the fields after it.
func cutField(fields string) (text, rest string) {
	end := 4 + binary.BigEndian.Uint32([]byte(fields[:4]))
	return fields[4:end], fields[end:]
}

// A text is split at its quotation marks. A piece that has a digit is a variable, such as an address in a JSON text. The
// text's template has the number of each variable in its place, so similar texts have the same template.

const quote = `"`

// maxCompared limits the search for an equal variable, so that a huge annotation takes no quadratic time.
const maxCompared = 64

// packer makes templates of the texts of one pod, and collects their variables. A repeated variable is stored once.
type packer struct {
	// ownerName is a variable even if it has no digit. A VM's pod has the VM's name in several labels and annotations.
	ownerName string
	variables []string
}

// templateOf returns the template of a text.
func (p *packer) templateOf(text string) string {
	return replacePieces(text, func(piece string) string {
		if !p.isVariable(piece) {
			return piece
		}
		number := slices.Index(p.variables[:min(len(p.variables), maxCompared)], piece)
		if number < 0 {
			number = len(p.variables)
			p.variables = append(p.variables, piece)
		}
		return strconv.Itoa(number)
	})
}

func (p *packer) isVariable(piece string) bool {
	return hasDigit(piece) || piece != "" && piece == p.ownerName
}

// joinedVariables returns the variables so far as one text, for splitVariables.
func (p *packer) joinedVariables() string { return strings.Join(p.variables, quote) }

func splitVariables(joined string) []string { return strings.Split(joined, quote) }

// fillTemplate returns the text from which a template was made.
func fillTemplate(template string, variables []string) string {
	return replacePieces(template, func(piece string) string {
		if !hasDigit(piece) {
			return piece
		}
		number, _ := strconv.Atoi(piece) // a template has no other digits than the variables' numbers
		return variables[number]
	})
}

// replacePieces returns a text in which replace has replaced each piece before, between and after the quotation marks.
func replacePieces(text string, replace func(piece string) string) string {
	if !strings.Contains(text, quote) {
		return replace(text)
	}
	out := make([]byte, 0, 512)
	for piece := range strings.SplitSeq(text, quote) {
		out = append(append(out, replace(piece)...), quote...)
	}
	return string(out[:len(out)-len(quote)])
}

func hasDigit(text string) bool {
	for _, c := range []byte(text) {
		if '0' <= c && c <= '9' {
			return true
		}
	}
	return false
}
