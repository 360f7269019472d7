"""Planted faults. Each makes the function act as a broken package would, to show that a judgement can fail."""

from .case import Fault


class Plant:
    """This one changes nothing."""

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


PLANTS = {
    "acknowledges-all": AcknowledgesAll,
    "answers-nothing": AnswersNothingAfterAFailure,
    "forgets-keys": ForgetsKeys,
    "runs-backwards": RunsBackwards,
    "stays-broken": StaysBroken,
}
