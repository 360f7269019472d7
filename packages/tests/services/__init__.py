"""The generator of service code that knows no `tx`. With the option `join`, such code must store the rows that it stores alone.

`generate` draws a `program` with some of the `features`. `play` runs it in two `process`es, alone and joined, and `judge` compares the
rows of the `tables`. The folders node and python carry out the steps with each client.

The runs include exceptions, dropped connections and killed processes. A joined message may instead fail with nothing stored, if its error
names the cause.
"""
