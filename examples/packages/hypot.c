// swift-numerics refers to these two functions, which got a new symbol version in glibc 2.35. With these definitions
// the packaged program does not need that version. The wider type rules out an overflow.
#include <math.h>

#pragma GCC visibility push(hidden)
double __wrap_hypot(double x, double y) { return (double)hypotl(x, y); }
float __wrap_hypotf(float x, float y) { return (float)hypotl(x, y); }
