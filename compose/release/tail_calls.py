#!/usr/bin/python3
"""tail_calls.py FILE...: fails if the compiler has broken a Swift function in one of these programs or libraries.

A Swift function that can throw returns its error in a register. LLVM may end such a function with a jump to memset,
memcpy or memmove, and then forgets to clear that register. If the function has used it, its caller sees an error that
nobody has thrown. So this looks for functions that end with such a jump, and write the register without saving it.
"""

import bisect
import re
import subprocess
import sys
from collections.abc import Iterator

JUMP = re.compile(r"\t(b|jmp)\t.*<mem(cpy|move|set)@plt>")
#: The register is x21 on ARM, and r12 on x86-64.
WRITE = re.compile(r"\t(?!st|cmp|cmn|ccmp|tst|cb|tb)\w+\t[xw]21,|\tldp\t\w+, [xw]21,|\t(?!cmp|test)\w+\t.*, %r12[dwb]?\b")
SAVE = re.compile(r"DW_CFA_offset: reg(21|12) ")
ADVICE = "The compiler has broken these functions. Rewrite each, so that it doesn't end by clearing or copying a large value."


def output(*command: str) -> Iterator[str]:
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        yield from process.stdout or ()
    if process.returncode:
        sys.exit(f"{' '.join(command)} has failed")


def unsaving_functions(path: str) -> list[range]:
    """The addresses of the functions that don't save the register. The unwind table also has those without a symbol."""
    functions: list[range] = []
    is_listed = False
    for line in output("llvm-objdump", "--dwarf=frames", path):
        if found := re.search(r" FDE .*pc=(\w+)\.\.\.(\w+)", line):
            functions.append(range(int(found[1], 16), int(found[2], 16)))
            is_listed = True
        elif is_listed and SAVE.search(line):
            functions.pop()
            is_listed = False
    return sorted(functions, key=lambda function: function.start)


def broken_functions(path: str) -> list[str]:
    functions = unsaving_functions(path)
    writing, jumping, symbol = set(), {}, ""
    for line in output("llvm-objdump", "--disassemble", "--no-show-raw-insn", path):
        if line.endswith(">:\n"):
            symbol = line.split()[1]
        elif (is_jump := JUMP.search(line)) or WRITE.search(line):
            address = int(line.split(":")[0], 16)
            function = functions[bisect.bisect(functions, address, key=lambda each: each.start) - 1]
            if address not in function:
                continue
            if is_jump:
                jumping[function] = f"{function.start:#x} {symbol}"
            else:
                writing.add(function)
    # What the compiler outlines from several functions keeps to no calling convention.
    return [name for function, name in jumping.items() if function in writing and "OUTLINED_FUNCTION" not in name]


def main() -> None:
    broken = [f"{path}: {name}" for path in sys.argv[1:] for name in broken_functions(path)]
    if broken:
        sys.exit("\n".join([*broken, ADVICE]))


if __name__ == "__main__":
    main()
