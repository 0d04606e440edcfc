#!/usr/bin/env bash
# Plants one fault after another in the state machine, and tests that the simulator finds each.
#
#   Tests/Mutations/run.sh [--only NAME ...] [--seeds N] [--unoptimized] [--record] [--check] [--list]
#
# Builds one copy of the machine and the simulator in which every fault of mutations.py can be switched on (in
# .build/mutations). A fault counts as found if the expected check reports it in a run that passes without the fault.
# Status: 0 every fault was found; 1 one was not; 2 the set-up failed, or an entry is incomplete or does not fit the source.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
exec python3 Tests/Mutations/mutate.py "$@"
