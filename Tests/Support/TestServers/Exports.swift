// Whoever starts a server also waits for it, and may put a `FaultProxy` in front of it.
@_exported public import LocalCluster
@_exported public import TestNetwork
