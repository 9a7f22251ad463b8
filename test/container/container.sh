#!/bin/bash
# Copyright The ovn-dhcp-ipam Authors
# SPDX-License-Identifier: Apache-2.0
#
# Runs targets of the Makefile in a container if they can't run on this host. It is called in the root of the checkout.
#
#   container.sh choose TARGET...                   print none, podman or docker, or else what is missing
#   container.sh run ENGINE TARGET [NAME=VALUE...]  run make in a container
#   container.sh down TARGET LINK                   run demo-down or cluster-down in the checkout's container, and remove its link
#   container.sh clean                              remove the images and the volume with the caches
#
# It has to work with macOS's bash 3.2 and BSD tools. README.md describes its settings.
set -eo pipefail

project=ovn-dhcp-ipam
repository=localhost/$project-tests
cache=${CONTAINER_CACHE:-$project-cache}
engines='docker podman'
# The demo and the cluster stay up in the container with this name. Each other target gets a container of its own.
lasting=$project-$(pwd -P | cksum | cut -d ' ' -f 1)

say() { echo "$*" >&2; }

fail() {
	say "$*"
	exit 1
}

has() { command -v "$1" >/dev/null; }

has_go() { has go && ! GOTOOLCHAIN=local go version | grep -qE ' go1\.(1?[0-9]|20)[. ]'; }

is_root_on_debian() { [ "$(id -u)" = 0 ] && grep -qsx ID=debian "${OS_RELEASE:-/etc/os-release}"; }

# needs_no_root TARGET succeeds if the target has nothing to install, and creates no namespace.
needs_no_root() {
	case $1 in
	test-unit | test-summary | vet | lint | generate | size | fuzz | govulncheck) true ;;
	test-fuzz) has gcc ;;
	docs) has mkdocs ;;
	shellcheck) has shellcheck ;;
	*) false ;;
	esac
}

# host_lacks TARGET prints what the target needs and this host doesn't have.
host_lacks() {
	if ! needs_no_root "$1" && ! is_root_on_debian; then
		echo "root on Debian"
	elif ! needs_no_root "$1" && ! has apt-get; then
		echo "apt-get in PATH"
	elif [ "$(uname -s)" != Linux ]; then
		echo "Linux"
	elif ! has_go; then
		echo "Go 1.21 or later"
	fi
}

# engine_fault ENGINE prints why the engine can't be used. A client alone is no engine.
engine_fault() {
	local error
	if ! has "$1"; then
		echo "$1 is not installed"
	elif ! error=$("$1" info 2>&1 >/dev/null); then
		echo "\"$1 info\" fails${error:+ (${error//$'\n'/ })}"
	fi
}

is_up() { [ "$("$1" container inspect --format '{{.State.Running}}' "$lasting" 2>/dev/null)" = true ]; } # ENGINE

# lasting_engine prints the engine that runs the checkout's demo or cluster, and fails if none does.
lasting_engine() {
	local engine
	for engine in $engines; do
		is_up "$engine" || continue
		echo "$engine"
		return
	done
	return 1
}

choose() {
	local target lack engine fault faults
	case $CONTAINER in
	podman | docker)
		fault=$(engine_fault "$CONTAINER")
		[ -z "$fault" ] || fail "CONTAINER=$CONTAINER is set, but $fault"
		echo "$CONTAINER"
		return
		;;
	none) ;;
	"") [ "$*" = shell ] && lasting_engine && return ;;
	*) fail "CONTAINER=\"$CONTAINER\" is not podman, docker or none" ;;
	esac

	for target; do
		lack=$(host_lacks "$target")
		[ -z "$lack" ] || break
	done
	if [ -z "$lack" ]; then
		echo none
		return
	fi
	[ "$CONTAINER" != none ] || fail "\"make $target\" needs $lack with CONTAINER=none"

	for engine in $engines; do
		fault=$(engine_fault "$engine")
		if [ -z "$fault" ]; then
			echo "$engine"
			return
		fi
		faults=${faults:+$faults, and }$fault
	done
	fail "\"make $target\" needs $lack, or else a running Docker or Podman, but $faults"
}

# is_basic TARGET succeeds if the target needs no more packages and rights than "make test".
is_basic() {
	case $1 in
	demo | shell | test | test-unit | test-summary | test-busy | vet | lint | generate | size | fuzz | govulncheck) true ;;
	*) false ;;
	esac
}

warn_if_rootless() { # TARGET
	case $1 in
	docs | shellcheck | test-fuzz) return 0 ;;
	esac
	"$engine" info 2>/dev/null | grep -E '^ *rootless(: true)?$' >/dev/null || return 0
	say "WARNING: $engine is rootless, so tests that load BPF programs or start a cluster will fail. For those, run \"sudo make $1\"."
}

# provide_image TARGET sets image, and builds it unless it is there. Its tag is a checksum of what it is made from.
provide_image() {
	local args=()
	! is_basic "$1" || args=(--build-arg PACKAGE_GROUPS=)
	[ -z "$BASE_IMAGE" ] || args+=(--build-arg "BASE_IMAGE=$BASE_IMAGE")
	image=$repository:$(echo "${args[*]}" | cat - test/container/Containerfile test/packages.sh .go-version | cksum | cut -d ' ' -f 1)
	! "$engine" image inspect "$image" >/dev/null 2>&1 || return 0
	say "building the image $image, which takes minutes ..."
	"$engine" build "${args[@]}" ${GOPROXY:+--build-arg "GOPROXY=$GOPROXY"} ${GOSUMDB:+--build-arg "GOSUMDB=$GOSUMDB"} \
		--file test/container/Containerfile --tag "$image" .
}

# bind SOURCE TARGET [OPTION] adds a mount to options. Unlike --volume, this form allows any character in a path.
bind() { options+=(--mount "type=bind,\"source=${1//\"/\"\"}\",\"target=${2//\"/\"\"}\"${3:+,$3}"); }

# set_options sets the options of a new container. The labs create namespaces, mounts and network devices, and a cluster's
# nodes create cgroups. --privileged also turns off SELinux's confinement, so the checkout needs no new labels.
set_options() {
	local git_dir
	options=(--rm --privileged --cgroupns=host --pids-limit=-1 --workdir /src --volume "$cache:/root/.cache")
	bind "$(pwd -P)" /src
	# A worktree names its repository by an absolute path.
	if [ -f .git ] && git_dir=$(git rev-parse --git-common-dir 2>/dev/null); then
		git_dir=$(cd "$git_dir" && pwd -P)
		bind "$git_dir" "$git_dir" readonly
	fi
}

# set_variables NAME=VALUE... sets the variables for make in the container, and mounts the folders that they name.
set_variables() {
	local variable name value
	for variable; do
		name=${variable%%=*}
		value=${variable#*=}
		case $name in
		KUBEVIRT | OVN_KUBERNETES | OVNKUBE | OVN | LAB_OVN)
			if [ -d "$value" ]; then
				bind "$(cd "$value" && pwd -P)" "/mnt/$name" readonly
				value=/mnt/$name
			fi
			;;
		esac
		variables+=("$name=$value")
	done
}

# remove_if_idle removes the lasting container unless it has a demo or a cluster.
remove_if_idle() {
	[ -z "$("$engine" exec "$lasting" ls -A /state)" ] || return 0
	"$engine" rm --force --volumes "$lasting" >/dev/null
}

# stay_up TARGET runs demo or cluster in the lasting container.
stay_up() {
	is_up "$engine" || {
		# A reboot can leave a stopped container.
		"$engine" rm --force --volumes "$lasting" >/dev/null 2>&1 || true
		"$engine" run --detach --name "$lasting" "${options[@]}" "$image" tini -- sleep infinity >/dev/null
	}
	trap remove_if_idle EXIT
	"$engine" exec "$lasting" test/container/inside.sh make "$1" "${variables[@]}"
	say "The $1 and its files are in the container $lasting, which \"make shell\" enters."
}

# run_once TARGET runs a target in a container of its own. Podman's client can end on a signal without passing it on, so
# this script stops the container.
run_once() {
	local name=$lasting-$$
	trap 'trap "" HUP INT TERM; "$engine" stop "$name" >/dev/null 2>&1; exit 130' HUP INT TERM
	"$engine" run --name "$name" "${options[@]}" "$image" tini -g -- test/container/inside.sh make "$1" "${variables[@]}" &
	wait $!
}

run() {
	local target=$2 terminal=()
	engine=$1
	shift 2
	if [ "$target" = shell ]; then
		terminal=(--interactive)
		[ ! -t 0 ] || terminal+=(--tty)
		! is_up "$engine" || exec "$engine" exec "${terminal[@]}" "$lasting" test/container/inside.sh make shell "$@"
	fi
	case $target in
	demo) [ ! -d .lab ] || fail "a demo was started without a container: run \"make demo-down\" first" ;;
	cluster) [ ! -d .cluster ] || fail "a cluster was started without a container: run \"make cluster-down\" first" ;;
	esac

	say "\"make $target\" runs in a $engine container, with this checkout at /src."
	say "The container is privileged, because the labs create network namespaces, mounts and devices."
	is_basic "$target" || warn_if_rootless "$target"
	provide_image "$target"
	set_options
	set_variables "$@"
	case $target in
	demo | cluster) stay_up "$target" ;;
	shell) exec "$engine" run "${terminal[@]}" "${options[@]}" "$image" tini -- test/container/inside.sh make shell "${variables[@]}" ;;
	*) run_once "$target" ;;
	esac
}

down() {
	local target=$1 link=$2
	if engine=$(lasting_engine); then
		"$engine" exec "$lasting" make "$target"
		remove_if_idle
	elif [ -L "$link" ] && [ -z "$LAB_STATE" ]; then
		say "$link belongs to a container that has ended, or that another user has started. After \"sudo make\", run \"sudo make $target\"."
	fi
	[ ! -L "$link" ] || rm "$link"
}

clean() {
	local image
	for engine in $engines; do
		[ -z "$(engine_fault "$engine")" ] || continue
		for image in $("$engine" images --format '{{.Repository}}:{{.Tag}}' "$repository"); do
			"$engine" rmi "$image"
		done
		"$engine" image prune --force --filter "label=$project-stage"
		! "$engine" volume inspect "$cache" >/dev/null 2>&1 || "$engine" volume rm "$cache"
	done
}

command=$1
shift
case $command in
choose | run | down | clean) "$command" "$@" ;;
*) fail "\"$command\" is not choose, run, down or clean" ;;
esac
