#pragma once

/// Keeps the I/O thread of this handle out of ZooKeeper's library. That thread never waits inside it.
void matriarch_zookeeper_lock(const void *handle);
void matriarch_zookeeper_unlock(const void *handle);
