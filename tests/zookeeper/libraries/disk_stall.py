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
end = time.monotonic() + STALL_SECONDS
# The stall ends only after these reads have been answered, one at a time.
while time.monotonic() < end:
    time.sleep(0.5)
    reader.get("/stall")
was_write_stalled = not write.ready()
stall_file.unlink()
write.get()
print(json.dumps({"wasWriteStalled": was_write_stalled, "readerStates": states}))
