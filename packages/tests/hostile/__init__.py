"""The generator of hostile handlers for Node and Python. docs/proof.md says what it shows.

`generate` draws a `case` from the `menu`. `play` gives its batches from a `source` to a `function` with a `store`, and keeps the
`history`. `judge` finds the broken promises, and `words` prints them. The folders node and python have the handlers."""
