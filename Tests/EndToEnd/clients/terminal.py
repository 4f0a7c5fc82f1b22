"""Runs the arguments on a terminal of 30 rows and 100 columns that has a shell in it, and prints what the terminal has shown."""

import fcntl
import os
import pty
import struct
import sys
import termios

shown = b""


def resize(terminal, rows, columns):
    fcntl.ioctl(terminal, termios.TIOCSWINSZ, struct.pack("HHHH", rows, columns, 0, 0))


def expect(text):
    global shown
    while text not in shown:
        shown += os.read(terminal, 4096)


child, terminal = pty.fork()
if child == 0:
    resize(0, 30, 100)
    os.execvp(sys.argv[1], sys.argv[1:])
try:
    expect(b"# ")
    os.write(terminal, b"stty size; until [ \"$(stty size)\" = '40 120' ]; do sleep 0.1; done; sh -c 'echo re\"\"sized; exec sleep 600'\r")
    expect(b"30 100")
    resize(terminal, 40, 120)
    expect(b"resized")
    os.write(terminal, b"\x03")
    expect(b"^C")
    os.write(terminal, b"exit 7\r")
    expect(b"the end of the output")
except OSError:
    print(shown.decode(errors="replace"))
sys.exit(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]))
