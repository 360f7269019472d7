"""The bad days of a database, with each client. They are one class, so that they share their servers and processes."""

from bad_days import conflicts, connections, guards, stage, standby, statements


class BadDays(connections.Connections, conflicts.Conflicts, standby.Standby, statements.Statements, guards.Guards, stage.Stage):
    pass
