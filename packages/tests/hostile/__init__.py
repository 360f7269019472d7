"""The generator of hostile handlers for Node and Python. It simulates Lambda for a real process, which it kills and freezes.

`generate` draws a `case` from the `menu`. `play` gives its batches from a `source` to a `function` with a `store`, and keeps the
`history`. `judge` finds the broken promises, and `words` prints them. The folders node and python have the handlers.

Each acknowledged message must have one effect, groups must stay in order, and no good message may be discarded. `--plant` injects a fault
that a check must detect. The checks make these exceptions:

- A mistake that the guide warns about may repeat that message's effect, but never another message's.
- On Redis, an effect may repeat after a kill, alongside a hanging handler, if its key is on the unresponsive node, or if its handler is
  unusually slow.
- If the machine was too busy to run the function, a message in the DLQ doesn't fail the case, and the run prints the seed so that you can
  repeat it. A handler that was slowed by the machine counts as hanging.
- ActiveMQ gives up after six redeliveries, so its batches are short, and a handler hangs or kills the process at most twice.
"""
