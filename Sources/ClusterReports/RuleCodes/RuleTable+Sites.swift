extension RuleTable {
    static let sites = """
        site.checking
        The leader is checking a demotion or a promotion of its site before it carries it out.

        site.refused
        A demotion or a promotion of the site would lose commits, or would leave two sites that accept writes. If `standby_cluster` was changed directly in the store, the leader undoes that change.
        Remove the cause that the message states, or repeat the command with the option that it names. See [Two data centres](../tasks/sites.md#refusals).

        site.interrupted
        The leader or the configuration changed during the checks of a demotion or a promotion. A change that is in the store is checked again, after a pause only when you resume.
        If a command has failed, run it again. To withdraw a demotion that is in the store, run `matriarch edit-config -s partner.pending=null`.

        site.unverified
        A demotion or a promotion goes ahead, although the agent cannot verify that it loses nothing and leaves only one site that accepts writes.
        If the sites are not partners, make sure yourself that only one of them accepts writes.

        site.asking site.awaitingStop
        The leader asks the partner site before it accepts writes. If this site is replacing a partner that responds, the leader waits up to 10 s for that site to stop its primary.

        site.waitAtStart
        All members of this site were down, the partner site's leader is unreachable, and `partner.wait_at_start` is on. The site accepts no writes until the partner responds.
        If you know that the partner was not promoted, run `matriarch edit-config -s partner.wait_at_start=false`.

        site.stop site.replaced
        The partner site was promoted to replace this site. The primary is stopped, and all members run as read-only standbys with their data unchanged.
        `matriarch diverged` shows the transactions that only this site has. Then run `matriarch demote-cluster` to make it the standby site.

        site.partner
        A problem between this site and its partner has lasted for 15 s, or has ended.
        `matriarch list` and `matriarch doctor` show the present state.
        """
}
