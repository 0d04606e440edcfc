// The cases use a `FaultProxy`, so that importing this module is enough to create one.
@_exported public import TestNetwork
