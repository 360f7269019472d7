"""Ports for the tests' servers and relays."""

import socket

_used_ports = set()


def reserve_port():
    """A socket that refuses connections, on a free port that this process has not used before.

    A consumer keeps one handler and pool for each URL, so a test that got an earlier test's port would inherit their state."""
    while True:
        reservation = socket.socket()
        reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        reservation.bind(("127.0.0.1", 0))
        port = reservation.getsockname()[1]
        if port not in _used_ports:
            _used_ports.add(port)
            return reservation
        reservation.close()


def listen():
    """A socket for a relay in this process. Binding a released port again could fail while another thread forks."""
    listener = reserve_port()
    listener.listen()
    return listener


def release_port(reservation):
    """Closes the socket and returns its port, which it leaves in the state TIME_WAIT.

    For the next minute, the system does not assign it as an ephemeral port, but a server with SO_REUSEADDR can bind it."""
    with reservation:
        reservation.listen()
        with socket.create_connection(reservation.getsockname()):
            reservation.accept()[0].close()
        return reservation.getsockname()[1]


def free_port():
    return release_port(reserve_port())
