"""Planted faults. Each makes the function act as a broken package would, to show that a judgement can fail."""

from .case import Fault


class Plant:
    """This one changes nothing."""

    writes_outside = False

    def before(self, store, history, batch, faults):
        return batch, faults

    def after(self, failures):
        return failures


class AcknowledgesAll(Plant):
    def after(self, failures):
        return []


class AnswersNothingAfterAFailure(Plant):
    def after(self, failures):
        return None if failures else failures


class ForgetsKeys(Plant):
    def before(self, store, history, batch, faults):
        store.forget_keys()
        return batch, faults


class RunsBackwards(Plant):
    def before(self, store, history, batch, faults):
        return batch[::-1], faults


class StaysBroken(Plant):
    def before(self, store, history, batch, faults):
        has_met_one = any(run.fault for it in history.invocations for run in it.runs)
        return batch, dict.fromkeys(faults, Fault("throws", is_before_write=True)) if has_met_one else faults


class ParksAll(Plant):
    def before(self, store, history, batch, faults):
        if store.case.releases and not history.invocations:
            rule = store.database.one("SELECT pg_get_functiondef('lambda_inbox.judge_record'::regproc)")
            rule = rule.replace("may_overtake := may_overtake OR it.lane = 0;", "may_overtake := true;")
            store.sql(rule.replace("handful CONSTANT integer := 5;", "handful CONSTANT integer := 5000;"))
        return batch, faults


class KeepsRows(Plant):
    def before(self, store, history, batch, faults):
        if store.case.releases and not history.invocations:
            store.sql("CREATE RULE keep AS ON DELETE TO lambda_inbox.inbox_parked WHERE old.status = 'failing' DO INSTEAD NOTHING")
        return batch, faults


class IgnoresCancellations(Plant):
    """The proxy drops a transaction and reports success. That is what happens if a cancellation is taken for a duplicate."""

    def before(self, store, history, batch, faults):
        if not history.invocations:
            store.plan(script={"TransactWriteItems": ["empty"]})
        return batch, faults


class WritesOutside(Plant):
    """The handler's write goes to DynamoDB before the key's transaction."""

    writes_outside = True


PLANTS = {
    "acknowledges-all": AcknowledgesAll,
    "answers-nothing": AnswersNothingAfterAFailure,
    "forgets-keys": ForgetsKeys,
    "ignores-cancellations": IgnoresCancellations,
    "keeps-rows": KeepsRows,
    "parks-all": ParksAll,
    "runs-backwards": RunsBackwards,
    "stays-broken": StaysBroken,
    "writes-outside": WritesOutside,
}
