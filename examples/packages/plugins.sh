# shellcheck shell=bash
# What build.sh needs to package the program of another Swift package, which adds plugins to Matriarch. build.sh sources it.

# swift_package PACKAGE SCRATCH ARGUMENT...: `swift package`, with the environment of the build.
swift_package() {
    env MATRIARCH_LEAN_BUILD=1 swift package --package-path "$1" --scratch-path "$2" "${@:3}"
}

# matriarch_sources PACKAGE SCRATCH [OPTION]: prints the directory of the Matriarch on which the package depends.
matriarch_sources() {
    local graph
    graph=$(swift_package "$1" "$2" "${@:3}" show-dependencies --format json) ||
        fail_setup "the dependencies of $1 cannot be resolved (see above)" \
            'Check the URL and the revision in its Package.swift. The revision must be later than 0.4.0.'
    python3 -c 'import json, os, sys
for one in json.load(sys.stdin)["dependencies"]:
    if os.path.isdir(one["path"] + "/Sources/MatriarchMain"):
        print(os.path.realpath(one["path"]))
        break
else:
    sys.exit(1)' <<<"$graph" || fail_setup "$1 does not depend on Matriarch" 'See examples/custom-plugins/Package.swift.'
}

# plugin_program PACKAGE SCRATCH [NAME]: prints the name of the package's program.
plugin_program() {
    local programs
    programs=$(swift_package "$1" "$2" describe --type json | python3 -c 'import json, sys
print(*(one["name"] for one in json.load(sys.stdin)["products"] if "executable" in one["type"]))') ||
        fail_setup "$1/Package.swift cannot be read (see above)" 'Repair it, then start again.'
    if [[ -z $programs ]]; then
        fail_setup "$1 has no executable target" 'See examples/custom-plugins/Package.swift.'
    elif [[ -n ${3:-} && " $programs " != *" $3 "* ]]; then
        fail_setup "$1 has no program $3" "Its programs are: $programs"
    elif [[ -z ${3:-} && $programs == *' '* ]]; then
        fail_setup "$1 has several programs: $programs" 'Choose one with --product.'
    fi
    echo "${3:-$programs}"
}
