#!/usr/bin/env bash
# Builds the manual as a site with navigation and search. The site needs neither a server nor a network.
#
#   examples/packages/manual.sh DIRECTORY
#
# Then open DIRECTORY/index.html. An earlier site in DIRECTORY is replaced. MkDocs is installed into .build/manual.
# Status: 0 built, 1 a link or an anchor is dead, or docs/README.md does not list a page, 2 the set-up failed.
set -uo pipefail
HERE=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
ROOT=$(cd "$HERE/../.." && pwd)
# shellcheck source=../../Tests/setup.sh
source "$ROOT/Tests/setup.sh"

if [[ ${1:---help} == -* ]]; then
    sed -n '2,/^set /{/^set /d;s/^# \{0,1\}//;p}' "${BASH_SOURCE[0]}"
    exit 0
fi
site=$(realpath -m "$1")
if [[ -n $(ls -A "$site" 2>/dev/null) && ! -e $site/search/worker.js ]]; then
    fail_setup "$site contains other files, which MkDocs would delete" 'Name a new or empty directory.'
fi

tools=$ROOT/.build/manual
ensure_python_tools "$tools" "$HERE/manual/requirements.txt" mkdocs

# The theme's notice about its successor would be printed among the errors.
export PYTHONDONTWRITEBYTECODE=1 NO_MKDOCS_2_WARNING=1
# Not --quiet, with which MkDocs counts no warnings.
if ! output=$("$tools/bin/mkdocs" build -f "$ROOT/.mkdocs.yml" -d "$site" 2>&1); then
    sed -E '/^INFO /d; /^\s*$/d; s/^(WARNING|ERROR) +- +//; s/^/error: /' <<<"$output" >&2
    exit 1
fi
cp "$HERE/manual/licences.txt" "$site/"
say "The manual is in $site/index.html"
