"""Tells the failures of the client's I/O from the application's exceptions.

A signal handler can raise an OSError, such as TimeoutError, inside any socket call. The
client retries only after a NetworkError, so that such an exception reaches the caller.
"""

import errno
import signal
import traceback

MESSAGES_WITHOUT_ERRNO = ("timed out", "AF_UNIX path too long")  # of the socket module


class NetworkError(OSError):
    """A connection failed, or its response is malformed."""


class Timeout(NetworkError, TimeoutError):
    """A deadline has passed."""

    def __init__(self, message: str = "timed out") -> None:
        super().__init__(message)


def raise_if_from_application(error: OSError) -> None:
    if (error.errno is None and str(error) not in MESSAGES_WITHOUT_ERRNO) or from_signal_handler(error):
        raise error


def network_error(error: OSError) -> NetworkError:
    """Converts the error of a socket call. It raises an exception of the application unchanged."""
    raise_if_from_application(error)
    converted = Timeout() if isinstance(error, TimeoutError) else NetworkError(*error.args)
    converted.__cause__ = error
    return converted


def out_of_descriptors(error: BaseException | None) -> bool:
    return isinstance(error, OSError) and error.errno in (errno.EMFILE, errno.ENFILE)


def from_signal_handler(error: BaseException) -> bool:
    """Recognizes a handler in the traceback by its code, or by its argument: the frame that it has interrupted.

    Neither is enough alone. A handler can uninstall itself, and it can delete its arguments.
    """
    frames = [frame for frame, _ in traceback.walk_tb(error.__traceback__)]
    handlers = [getattr(signal.getsignal(number), "__code__", None) for number in signal.valid_signals()]
    if any(frame.f_code is code for frame in frames for code in handlers):
        return True

    for caller, callee in zip(frames, frames[1:]):
        for value in callee.f_locals.values():
            arguments = value if type(value) is tuple else (value,)
            if any(argument is caller for argument in arguments):
                return True
    return False
