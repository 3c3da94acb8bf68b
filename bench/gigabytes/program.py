"""How the benchmarks of gigabytes end."""

import sys
from collections.abc import Callable
from typing import NoReturn

from bench.gigabytes.items import WrongItemsError


def run_program(main: Callable[[], int]) -> NoReturn:
    """Exit with the code that `main` returns. Wrong items, failed requests and Ctrl-C end it without a traceback."""
    try:
        sys.exit(main())
    except (WrongItemsError, ConnectionError) as error:
        sys.exit(str(error))
    except KeyboardInterrupt:
        sys.exit(130)
