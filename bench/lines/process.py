"""What a running process has used."""

import re
import time
from pathlib import Path


def cpu_seconds(pid: int) -> float:
    # This is Linux's clock_getcpuclockid, which Python lacks. /proc counts in steps of 10 ms.
    clock = (~pid << 3) | 2
    return time.clock_gettime(clock)


def memory_megabytes(pid: int) -> float:
    """The resident memory without mapped files, which the system can take back."""
    kilobytes = re.findall(r"RssAnon:\s+(\d+)", Path(f"/proc/{pid}/status").read_text())
    return int(kilobytes[0]) / 1024
