"""Full copies of a member, and servers that an agent has ended for taking too long."""

COPIES = ("rejoin.clone", "standbyLeader.clone")
KILLS = ("primary.giveWay", "primary.hangs", "primary.crashLoop", "promote.stuck", "promote.repeat", "stall.giveWay",
         "stall.ordered")


def judge(decisions, act):
    """Yields each cost among the lines of `Cluster.decisions`, and whether the act justifies it."""
    kills = 0
    for line in decisions:
        cause = line.partition(" ms  ")[2].partition("] ")[0] + "]"
        if any(f"[{rule}]" in line for rule in COPIES):
            # Any failover may leave a standby that has seen a lost commit.
            yield f"full copy: {cause}", "could leave wrong hint bits" in line
        elif any(f"[{rule}]" in line for rule in KILLS):
            kills += 1
            yield f"kill: {cause}", kills <= act.kills
