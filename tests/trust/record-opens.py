"""Writes a line of JSON to RECORD for each open(2) on a file system, until standard input ends.

    python3 record-opens.py MOUNT RECORD

The kernel holds each caller until we have answered (fanotify(7)), so its uid is still that of the call.
"""

import ctypes
import json
import os
import select
import stat
import struct
import sys

FAN_CLOEXEC, FAN_CLASS_CONTENT, FAN_REPORT_TID = 0x1, 0x4, 0x100
FAN_MARK_ADD, FAN_MARK_FILESYSTEM = 0x1, 0x100
FAN_OPEN_PERM, FAN_ONDIR, FAN_ALLOW = 0x10000, 0x40000000, 0x1
EVENT = struct.Struct("IBBHQii")

libc = ctypes.CDLL(None, use_errno=True)
group = libc.fanotify_init(FAN_CLOEXEC | FAN_CLASS_CONTENT | FAN_REPORT_TID, os.O_RDONLY | os.O_NONBLOCK)
mask = ctypes.c_uint64(FAN_OPEN_PERM | FAN_ONDIR)
if group < 0 or libc.fanotify_mark(group, FAN_MARK_ADD | FAN_MARK_FILESYSTEM, mask, -1, sys.argv[1].encode()) < 0:
    sys.exit(f"fanotify: {os.strerror(ctypes.get_errno())}")


def describe(descriptor, thread):
    with open(f"/proc/{thread}/status") as status:
        fields = dict(line.split(":", 1) for line in status)
    found = os.fstat(descriptor)
    return {
        "uid": int(fields["Uid"].split()[3]),
        "program": fields["Name"].strip(),
        "path": os.readlink(f"/proc/self/fd/{descriptor}"),
        "owner": found.st_uid,
        "group": found.st_gid,
        "isDirectory": stat.S_ISDIR(found.st_mode),
    }


record = open(sys.argv[2], "x")
print("recording", flush=True)
while sys.stdin not in select.select([group, sys.stdin], [], [])[0]:
    for *_, descriptor, thread in EVENT.iter_unpack(os.read(group, 64 * EVENT.size)):
        try:
            print(json.dumps(describe(descriptor, thread)), file=record, flush=True)
        except (FileNotFoundError, ProcessLookupError):
            pass  # The caller was killed while it waited, and opens nothing.
        try:
            os.write(group, struct.pack("iI", descriptor, FAN_ALLOW))
        except FileNotFoundError:
            pass  # The same.
        os.close(descriptor)
