"""Ports for the tests' servers and relays."""

import socket

_used_ports = set()


def reserve_port():
    """A socket that holds a free port and refuses connections."""
    reservation = socket.socket()
    reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    reservation.bind(("127.0.0.1", 0))
    return reservation


def release_port(reservation):
    """Closes the socket and returns its port, which it leaves in the state TIME_WAIT.

    For the next minute, the system does not assign it as an ephemeral port, but a server with SO_REUSEADDR can bind it."""
    with reservation:
        reservation.listen()
        with socket.create_connection(reservation.getsockname()):
            reservation.accept()[0].close()
        return reservation.getsockname()[1]


def free_port():
    """A port that this process has not used before.

    A consumer keeps one handler and pool for each URL, so a test that got an earlier test's port would inherit their state."""
    while True:
        port = release_port(reserve_port())
        if port not in _used_ports:
            _used_ports.add(port)
            return port
