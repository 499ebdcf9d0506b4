"""The ottla command."""

import os
import signal
import sys
from typing import NoReturn

from ._cluster import BINARY


def main() -> NoReturn:
    """Replace this process with the binary, which keeps its pid and its parent."""
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)  # Python ignores it, which exec would keep
    os.execv(BINARY, ["ottla", *sys.argv[1:]])


if __name__ == "__main__":
    main()
