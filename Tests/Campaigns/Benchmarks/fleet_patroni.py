"""Like fleet-members, with Patroni's client for ZooKeeper and the calls of its idle loop."""

import json
import logging
import os
import random
import sys
import threading
import time

from patroni.dcs.zookeeper import ZooKeeper
from patroni.exceptions import DCSError
from patroni.postgresql.mpp import get_mpp

LOOP_WAIT = 10


def run(hosts, member_key, scope, name):
    leads = name == "pg1"

    def report(event):
        os.write(1, f"{event} {scope}/{name} {time.time_ns() // 1000}\n".encode())

    store = ZooKeeper({"hosts": hosts, "scope": scope, "name": name, "ttl": 30, "loop_wait": LOOP_WAIT,
                       "retry_timeout": 10}, get_mpp({}))
    events = {"CONNECTED": "connected", "LOST": "session-lost", "SUSPENDED": "suspended"}
    store._client.add_listener(lambda state: report(events[state]))
    store.get_cluster()
    if not store.touch_member(member_key) or (leads and not store.attempt_to_acquire_leader()):
        return
    report("ready")
    time.sleep(random.uniform(0, LOOP_WAIT))
    while True:
        try:
            cluster = store.get_cluster()
            slots = dict.fromkeys(("pg1", "pg2", "pg3"), 50331648)
            is_kept = not leads or (cluster.leader and store.update_leader(cluster, 50331648, slots))
            store.touch_member(member_key)
        except DCSError:
            is_kept = not leads
        if not is_kept:
            report("lease-lost")
            return
        time.sleep(LOOP_WAIT)


def main():
    logging.disable()
    hosts, _, member_key, *scopes = sys.argv[1:]
    for scope in scopes:
        for name in ("pg1", "pg2", "pg3"):
            threading.Thread(target=run, args=(hosts, json.loads(member_key), scope, name)).start()
        time.sleep(0.05)


if __name__ == "__main__":
    main()
