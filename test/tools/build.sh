#!/bin/bash
# Copyright The ovn-dhcp-ipam Authors
# SPDX-License-Identifier: Apache-2.0
#
# Provides the third-party programs that the tests run. Each Go module beside this
# file names its programs as tools. A NAME is a program, or a module for all of
# its programs. Without a NAME, all modules are meant, except those with a file
# on-request, which says what needs them. Only its own name selects such a module.
#
#   build.sh [NAME...]               install or build what is missing
#   build.sh --print-path [NAME...]  build nothing; fail if something is missing
#
# If a module has a file conda.txt and micromamba is installed, its programs are
# the conda-forge packages in that file, which saves many minutes. Otherwise, or
# with TOOLS_FROM=source, they are built from the versions in go.mod, which can
# be newer than any that conda-forge has.
#
# The last line of the output is the folders with the programs, in the form of
# PATH; whatever else there is to say goes to standard error. The folders are
# outside the checkout and are named by what is built in them, so that a build
# is needed only when a version changes. Interrupted, it can simply be run again:
# a program is moved into its folder only when it is complete.
#
# For another version of a program change it in its go.mod and run "go mod tidy"
# there; the replace lines of Kubernetes' own modules go with its version.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")"

cache=${XDG_CACHE_HOME:-$HOME/.cache}/ovn-dhcp-ipam/tools
export CGO_ENABLED=0 GOTOOLCHAIN=auto GOWORK=off

say() { echo "tools: $*" >&2; }

case ${TOOLS_FROM-} in
"" | source) ;;
*) say "TOOLS_FROM=\"$TOOLS_FROM\" is neither empty nor \"source\""; exit 1 ;;
esac

# tools has a line "MODULE PROGRAM PACKAGE" for each tool. etcd's package is called server.
tools=$(awk '
	function emit(path,    program, module, parts) {
		program = path; sub(/\/v[0-9]+$/, "", program); sub(/.*\//, "", program)
		split(FILENAME, parts, "/"); module = parts[2]
		print module, (program == "server" ? "etcd" : program), path
	}
	$1 == ")" { inside = 0 }
	inside { emit($1) }
	$1 == "tool" { if ($2 == "(") inside = 1; else emit($2) }
' ./*/go.mod)

# prebuilt MODULE succeeds if conda-forge's packages may stand in for a build.
prebuilt() { [ -z "${TOOLS_FROM-}" ] && [ -e "$1/conda.txt" ]; }

# flags MODULE are the linker flags. The programs of Kubernetes say which
# version they are by what is set here.
flags() {
	local flags=(-s -w) version minor package
	if [[ $1 = *kubernetes ]]; then
		version=$(awk '$1 == "k8s.io/kubernetes" { print $2 }' "$1/go.mod")
		minor=${version#v1.}
		for package in k8s.io/component-base/version k8s.io/client-go/pkg/version; do
			flags+=(-X "$package.gitVersion=$version" -X "$package.gitMajor=1" -X "$package.gitMinor=${minor%%.*}"
				-X "$package.gitTreeState=clean" -X "$package.buildDate=1970-01-01T00:00:00Z")
		done
	fi
	echo "${flags[*]}"
}

# folder MODULE is where its programs are or will be.
folder() {
	local hash
	hash=$({
		flags "$1"
		cat "$1/go.mod" "$1/go.sum"
		if prebuilt "$1"; then cat "$1/conda.txt"; fi
	} | sha256sum)
	echo "$cache/$1-${hash:0:16}"
}

# download MODULE FOLDER puts all programs of a module into the folder, from conda-forge.
download() {
	local name=$1 temporary=$2 module program
	prebuilt "$name" && command -v micromamba >/dev/null || return 1
	say "$name: installing $(paste -sd ' ' "$name/conda.txt") from conda-forge"
	if ! MAMBA_ROOT_PREFIX=$temporary/root micromamba create --yes --quiet --no-deps --override-channels --channel conda-forge \
		--prefix "$temporary/prefix" --file "$name/conda.txt" >&2; then
		say "$name: micromamba failed, so the programs are built from source"
		return 1
	fi
	while read -r module program _; do
		[ "$module" != "$name" ] || cp "$temporary/prefix/bin/$program" "$temporary/bin/" || exit
	done <<<"$tools"
}

# build MODULE FOLDER PACKAGE... compiles the packages into the folder.
build() {
	local name=$1 temporary=$2 flags line status=0 said=0 packages=0 last=
	shift 2
	flags=$(flags "$name")
	SECONDS=0
	say "$name: building, which can take minutes; at first its modules are downloaded"
	# These are the compiler's settings of "make build", so both share the compiled packages that they have in common.
	exec {output}< <(GOGC=400 exec go build -C "$name" -v -trimpath -gcflags=all=-dwarf=false -ldflags "$flags" \
		-o "$temporary/bin/" "$@" 2>&1)
	compiler=$!
	# It tells of every package. Reading that here, and not in a process of its
	# own, has the compiler end soon after this script, however that ends.
	while true; do
		if read -r -t 1 -u "$output" line; then
			case $line in
			"go: downloading "*) last=${line#go: } ;;
			*" "*) say "$name: $line" ;;
			*) packages=$((packages + 1)) last=$line ;;
			esac
		elif [ $? -le 128 ]; then
			break # the end of the output; it is more than 128 after a second of silence
		fi
		if [ $((SECONDS - said)) -ge 20 ]; then
			said=$SECONDS
			say "$name: $SECONDS s, $packages packages compiled, now $last"
		fi
	done
	exec {output}<&-
	wait "$compiler" || status=$?
	compiler=
	[ $status = 0 ] || { say "$name: go build failed, see above"; exit 1; }
	[ ! -e "$temporary/bin/server" ] || mv "$temporary/bin/server" "$temporary/bin/etcd"
	say "$name: built in $SECONDS s"
}

# provide MODULE FOLDER PACKAGE... adds programs to the module's folder, and removes the folders of other versions.
# It keeps the folders for both values of TOOLS_FROM, so that switching between them repeats no build.
provide() {
	local name=$1 to=$2 temporary=$cache/$1.tmp old
	shift 2
	rm -rf "$temporary"
	mkdir -p "$temporary/bin" "$to"
	download "$name" "$temporary" || build "$name" "$temporary" "$@"
	mv "$temporary"/bin/* "$to/"
	rm -rf "$temporary"
	for old in "$cache/$name"-*; do
		[ "$old" = "$(TOOLS_FROM='' folder "$name")" ] || [ "$old" = "$(TOOLS_FROM=source folder "$name")" ] || rm -rf "$old"
	done
}

# missing MODULE FOLDER prints the packages of the wanted programs that the folder lacks.
missing() {
	local module program package
	while read -r module program package; do
		[ "$module" != "$1" ] || [ -e "$2/$program" ] || echo "$package"
	done <<<"$wanted"
}

only_print=
[ "${1-}" != --print-path ] || { only_print=yes; shift; }
usual=()
for name in */; do
	[ -e "$name/on-request" ] || usual+=("${name%/}")
done
[ $# -gt 0 ] || set -- "${usual[@]}"

wanted=
for name; do
	lines=$(awk -v name="${name%/}" -v usual=" ${usual[*]} " '$1 == name || $2 == name && index(usual, " " $1 " ")' <<<"$tools")
	[ -n "$lines" ] || { say "there is no module or program $name"; exit 1; }
	wanted+=$lines$'\n'
done
wanted=$(printf %s "$wanted" | sort -u)

path='' lock='' compiler=''
trap '[ -z "$compiler" ] || kill "$compiler" 2>/dev/null || true' EXIT
trap 'exit 1' HUP INT TERM
for name in $(cut -d ' ' -f 1 <<<"$wanted" | uniq); do
	to=$(folder "$name")
	path=$path:$to
	[ -n "$(missing "$name" "$to")" ] || continue
	[ -z "$only_print" ] || { say "programs of the module $name are missing in $to"; exit 1; }
	if [ -z "$lock" ]; then
		mkdir -p "$cache"
		exec {lock}>"$cache/lock"
		until flock -w 20 "$lock"; do say "waiting for another build"; done
	fi
	# Another process may have built them while this one waited.
	mapfile -t packages < <(missing "$name" "$to")
	[ ${#packages[@]} = 0 ] || provide "$name" "$to" "${packages[@]}"
done
echo "${path#:}"
