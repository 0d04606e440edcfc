#!/usr/bin/env bash
# Checks the scripts that exempt.txt does not name: Python with ruff, Python outside Tests also with mypy, and shell
# scripts with shellcheck. It also checks the Ansible collection with ansible-lint. The Python tools are installed into
# .build/lint.
#
# Each finding is a line with "error:". Status: 0 none, 1 some, 2 the set-up failed.
set -uo pipefail
HERE=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
ROOT=$(cd "$HERE/../../.." && pwd)
# shellcheck source=../../setup.sh
source "$ROOT/Tests/setup.sh"
cd "$ROOT" || exit 2

ensure_installed 'shellcheck|command -v shellcheck'
tools=$ROOT/.build/lint
ensure_python_tools "$tools" "$HERE/requirements.txt" mypy

# A script has its language in its name or, if that has no suffix, in its first line.
python=() typed=() shell=()
while read -r file; do
    kind=${file##*/}
    [[ $kind == *.* ]] || kind=$(head -n 1 "$file" | tr -d '\0')
    case $kind in
    *.py | '#!'*python*)
        python+=("$file")
        [[ $file == Tests/* ]] || typed+=("$file")
        ;;
    *.sh | '#!'*[/\ ]sh | '#!'*[/\ ]sh\ * | '#!'*bash*) shell+=("$file") ;;
    esac
done < <(find . \( -name .git -o -name '.build*' -o -name .swiftpm -o -name Corpus \) -prune -o -type f -printf '%P\n' |
    grep -v -x -F -f "$HERE/exempt.txt" | sort)

status=0
# check COMMAND...: its output is shown if it fails.
check() {
    local output
    output=$("$@" 2>&1) && return
    status=1
    awk -v tool="${1##*/}" '{ print "error: " tool ": " $0 }' <<<"$output"
}
if ((${#python[@]})); then
    check "$tools/bin/ruff" check --quiet --no-cache --config "$HERE/ruff.toml" --output-format concise "${python[@]}"
fi
# One at a time, because scripts in different directories may have the same name.
for file in "${typed[@]}"; do
    check "$tools/bin/mypy" --strict --ignore-missing-imports --no-error-summary --cache-dir "$tools/cache" "$file"
done
if ((${#shell[@]})); then check shellcheck --external-sources --source-path SCRIPTDIR --format gcc "${shell[@]}"; fi
# The roles refer to each other by their full names, so the collection must be in a directory where Ansible finds it.
collections=$(mktemp -d "${TMPDIR:-/tmp}/matriarch-lint.XXXXXX")
trap 'rm -rf "$collections"' EXIT
mkdir -p "$collections/ansible_collections/matriarch"
cp -rL examples/ansible "$collections/ansible_collections/matriarch/postgresql"
cd "$collections/ansible_collections/matriarch/postgresql" || exit 2
PATH=$tools/bin:$PATH LC_ALL=C.UTF-8 ANSIBLE_HOME=$collections/home ANSIBLE_COLLECTIONS_PATH=$collections \
    check ansible-lint --offline --strict --profile production --nocolor --format pep8 </dev/null
say "Checked ${#python[@]} files with ruff, ${#typed[@]} with mypy, ${#shell[@]} with shellcheck, and the Ansible collection"
exit "$status"
