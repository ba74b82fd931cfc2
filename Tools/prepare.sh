# Sourced by Tools/run and Tools/test: finds out what is missing on this machine, and installs it.

# Prints to standard error, for whoever must act on it.
say() { printf '%s\n' "$*" >&2; }

# stop_children PID: ends all descendants, which would otherwise outlive an interrupted script.
stop_children() {
    local child children
    children=$(cat /proc/"$1"/task/*/children 2>/dev/null)
    [ "$1" = $$ ] || kill "$1" 2>/dev/null
    for child in $children; do stop_children "$child"; done
}

# need_swift: the one thing that is not installed here.
need_swift() {
    command -v swift >/dev/null && return 0
    say "swift is missing: install a toolchain of Swift 6.2 or later from https://www.swift.org/install and put it on PATH"
    return 1
}

# need_packages NAME...: installs the Debian packages of that name that are not there yet.
# Gives 1, with a message that says what to do by hand, when one is missing afterwards.
need_packages() {
    local missing=() package
    if ! command -v dpkg-query >/dev/null; then
        say "this is not Debian: install the equivalents of these packages by hand: $*"
        return 1
    fi
    for package in "$@"; do
        dpkg-query -W -f '${Status}' "$package" 2>/dev/null | grep -q 'ok installed' || missing+=("$package")
    done
    [ ${#missing[@]} -eq 0 ] && return 0

    local as_root=()
    if [ "$(id -u)" -ne 0 ]; then
        # sudo may ask for a password, but only where somebody can answer.
        if ! command -v sudo >/dev/null || { [ ! -t 0 ] && ! sudo -n true 2>/dev/null; }; then
            say "missing: ${missing[*]}; run as root: apt-get install ${missing[*]}"
            return 1
        fi
        as_root=(sudo)
    fi
    echo "installing ${missing[*]}"
    export DEBIAN_FRONTEND=noninteractive
    install_packages() { "${as_root[@]}" apt-get install -y -q --no-install-recommends "${missing[@]}" </dev/null; }
    if install_packages >/dev/null 2>&1 || { "${as_root[@]}" apt-get update -q </dev/null && install_packages; }; then
        return 0
    fi
    say "could not install ${missing[*]}; run as root: apt-get update && apt-get install ${missing[*]}"
    return 1
}

# need_build_tools: the headers of all products at once, because installing some later can cause a rebuild.
need_build_tools() { need_swift && need_packages liblmdb-dev liblz4-dev zlib1g-dev libssl-dev libsqlite3-dev; }

# swift_build CONFIGURATION [option]...: all scripts use the same flags, so that they share their builds. The debug build
# leaves out the data for debuggers, which takes time to produce. The scripts rely on the products and paths of the native
# build system, which is not the default of every toolchain.
swift_build() {
    local command=(swift build --build-system native -c "$@") runtime
    [ "$1" = debug ] || { "${command[@]}"; return; }
    # The driver would look for the runtime beside the frontend, which a script replaces here.
    runtime=$(swift -print-target-info | sed -n 's/.*"runtimeResourcePath": "\(.*\)".*/\1/p')
    TOOLCHAIN_FRONTEND=$runtime/../../bin/swift-frontend "${command[@]}" -debug-info-format none \
        -Xswiftc -resource-dir -Xswiftc "$runtime" \
        -Xswiftc -driver-use-frontend-path -Xswiftc "$PWD/Tools/testing/swift-frontend"
}

# need_unpacked COMMAND PACKAGE: puts a command on the PATH. Debian's package is unpacked, not installed: that would
# start a service.
need_unpacked() {
    PATH=$PATH:$PWD/.build/$1/usr/bin
    command -v "$1" >/dev/null || unpack "$@"
}

# unpack NAME PACKAGE: extracts a Debian package into .build/NAME.
unpack() {
    mkdir -p ".build/$1" && (
        cd ".build/$1" &&
            { apt-get download -q "$2" || { apt-get update -q && apt-get download -q "$2"; }; } &&
            dpkg-deb -x "$2"_*.deb .
    ) </dev/null && return 0
    say "could not fetch $1; run as root: apt-get install $2"
    return 1
}

need_etcd() { need_unpacked etcd etcd-server; }

# need_python FOLDER REQUIREMENTS: a virtual environment with the packages of a requirements file.
need_python() {
    local folder=$1 requirements=$2
    if [ "$folder/installed.txt" -nt "$requirements" ] && "$folder/bin/python" -c '' 2>/dev/null; then
        return 0
    fi
    echo "installing Python packages into $folder"
    if /usr/bin/python3 -m venv --clear "$folder" &&
        "$folder/bin/python" -m pip install -q --disable-pip-version-check -r "$requirements" </dev/null; then
        cp "$requirements" "$folder/installed.txt"
        return 0
    fi
    say "could not install the packages of $requirements into $folder: they come from PyPI; check the network connection"
    return 1
}

# need_newer_peers: unpacks Debian 13's ZooKeeper 3.9 and etcd 3.5 into .build/peers. It uses the configured Debian
# mirror with private package lists, so the system's packages and sources stay unchanged.
need_newer_peers() {
    local folder=$PWD/.build/peers mirror options
    [ -e "$folder/complete" ] && return 0
    mkdir -p "$folder/lists/partial"
    # shellcheck disable=SC2016 # apt-get expands the field.
    mirror=$(apt-get indextargets --no-release-info --format '$(REPO_URI)' 'Component: main' | grep -v security | head -1)
    echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror trixie main" >"$folder/sources.list"
    options=(-q -o "Dir::Etc::SourceList=$folder/sources.list" -o Dir::Etc::SourceParts=- -o "Dir::State::Lists=$folder/lists"
        -o "Dir::Cache=$folder")
    (
        cd "$folder" && apt-get "${options[@]}" update && apt-get "${options[@]}" download etcd-server libzookeeper-java &&
            dpkg-deb -x etcd-server_*.deb . && dpkg-deb -x libzookeeper-java_*.deb . && touch complete
    ) </dev/null >&2 && return 0
    say "could not download ZooKeeper and etcd from Debian 13; run apt-get update, and check the network connection"
    return 1
}
