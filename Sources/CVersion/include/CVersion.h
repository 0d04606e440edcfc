// The version of this release, for the agent and the guard. The packages take it from the agent.
#ifndef CVERSION_H
#define CVERSION_H

#define MATRIARCH_VERSION "0.6.0"

#endif
