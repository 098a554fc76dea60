"""One kazoo client writes into a stall of the disks, while another one reads."""

import json
import sys
import time
from pathlib import Path

from kazoo.client import KazooClient

STALL_SECONDS = 7

servers, stall_file = sys.argv[1], Path(sys.argv[2])
writer, reader = KazooClient(servers, timeout=30), KazooClient(servers, timeout=6)
writer.start()
writer.create("/stall")
for _ in range(300):
    writer.set("/stall", b"before")
reader.start()
states = []
reader.add_listener(states.append)

stall_file.touch()
write = writer.set_async("/stall", b"after")
reads = []
for _ in range(STALL_SECONDS):
    time.sleep(1)
    reads.append(reader.get_async("/stall"))
was_write_stalled = not write.ready()
stall_file.unlink()
write.get()
for read in reads:
    read.get()
print(json.dumps({"wasWriteStalled": was_write_stalled, "readerStates": states}))
