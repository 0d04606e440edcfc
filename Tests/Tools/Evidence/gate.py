"""Which steps are due, and whether the core has passed on one product."""

import functools

import results
from inputs import PRODUCT, REPAIRS, RESULTS, GitError, digest, git, head
from steps import AFTER_ANY_REPAIR, AFTER_A_REPAIR_THAT_GUARDS_DATA


def steps_after(repair):
    """The names of the steps that must pass again after a late repair."""
    for_data = AFTER_A_REPAIR_THAT_GUARDS_DATA if repair.guards_data else ()
    return list(dict.fromkeys([*AFTER_ANY_REPAIR, *for_data, *repair.steps]))


class Gate:
    """What the recorded results say about the last commit."""

    def __init__(self, root, steps):
        self.root, self.steps, self.head = root, steps, head(root)
        self.attempts = results.read(root / RESULTS)
        self.core = [step for step in steps if step.is_core]

    def digest(self, commit, inputs):
        """None if this clone lacks the commit."""
        try:
            return digest(self.root, commit, inputs)
        except GitError:
            return None

    def result(self, step):
        return results.result_of(step, digest(self.root, self.head, step.inputs), self.attempts)

    def product_commit(self, commit):
        """The last commit up to this one that changed a file of the product."""
        others = [f":(exclude){pattern}" for pattern in PRODUCT.ignored]
        return git(self.root, "log", "-1", "--first-parent", "--format=%H", commit, "--", ".", *others)[:8]

    def is_present_product(self, commit):
        return self.digest(commit, PRODUCT) == self.digest(self.head, PRODUCT)

    @functools.cached_property
    def repairs(self):
        """The named repairs that lead to the present product without any other change of it, oldest first."""
        named = {self.digest(repair.commit, PRODUCT): repair for repair in results.read_repairs(self.root / REPAIRS)}
        chain, product = [], digest(self.root, self.head, PRODUCT)
        while product and (repair := named.pop(product, None)):
            chain.insert(0, repair)
            product = self.digest(f"{repair.commit}^", PRODUCT)
        return chain

    def has_passed_on(self, step, commits, inputs=PRODUCT):
        """Whether the step has passed with its present command, and with these inputs as in one of the commits."""
        result = self.result(step)
        if not result or (result.attempt.outcome, result.attempt.command) != (results.PASSED, step.command):
            return False
        tested = self.digest(result.attempt.commit, inputs)
        return tested is not None and any(tested == self.digest(commit, inputs) for commit in commits)

    def has_passed_after(self, step, repair):
        return self.has_passed_on(step, [later.commit for later in self.repairs[self.repairs.index(repair):]])

    @property
    def frozen(self):
        """A commit with the product as it was before the late repairs."""
        return f"{self.repairs[0].commit}^" if self.repairs else self.head

    @property
    def required(self):
        """The core, and the other steps that a late repair can affect."""
        names = {name for repair in self.repairs for name in steps_after(repair)}
        return [step for step in self.steps if step.is_core or step.name in names]

    def covers_the_product(self, step):
        """Whether the step has passed on the frozen or a repaired product, and after each repair that affects it."""
        return self.has_passed_on(step, [self.frozen, *(repair.commit for repair in self.repairs)]) and all(
            self.has_passed_after(step, repair) for repair in self.repairs if step.name in steps_after(repair))

    def missing(self):
        """The steps without which the core has not passed."""
        return [step for step in self.required if not self.covers_the_product(step)]

    def is_due(self, step):
        if step in self.required and not self.covers_the_product(step):
            return True
        return not self.has_passed_on(step, [self.head], step.own_inputs)

    def summary(self):
        """Whether the core has passed, in Markdown."""
        present, missing = self.product_commit(self.head), self.missing()
        if missing:
            return (f"**The core has not passed** on the product of commit `{present}`: "
                    f"{len(self.required) - len(missing)} of {len(self.required)} steps have.")
        if all(self.has_passed_on(step, [self.head]) for step in self.core):
            return f"**The core has passed on one product commit**, `{present}`."
        count = "one late repair" if len(self.repairs) == 1 else f"{len(self.repairs)} late repairs"
        return (f"**The core has passed on the product of commit `{self.product_commit(self.frozen)}` and {count}.** "
                f"Only some of its steps ran on the last product, `{present}`.")
