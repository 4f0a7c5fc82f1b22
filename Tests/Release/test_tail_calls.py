"""The search of a release for functions that the compiler has broken, tried on small libraries in assembly."""

import shutil
import subprocess
from pathlib import Path

import pytest

SEARCH = Path(__file__).resolve().parents[2] / "compose/release/tail_calls.py"
#: For each CPU, the instructions that write Swift's error register, save it, and end a function in three ways.
INSTRUCTIONS = {
    "aarch64": {"write": "mov x21, x0", "save": "str x21, [sp, #-16]!\n.cfi_offset x21, -16", "read": "cmp x21, #0",
                "jump": "b memset", "other jump": "b free", "return": "ret"},
    "x86_64": {"write": "movq %rdi, %r12", "save": "pushq %r12\n.cfi_offset %r12, -16", "read": "cmpq %rdi, %r12",
               "jump": "jmp memset@PLT", "other jump": "jmp free@PLT", "return": "ret"},
}
HARMLESS = {"saves": ["save", "write", "jump"], "only_reads": ["read", "jump"], "returns": ["write", "return"],
            "jumps_elsewhere": ["write", "other jump"], "OUTLINED_FUNCTION_1": ["write", "jump"]}

pytestmark = [
    pytest.mark.parametrize("cpu", INSTRUCTIONS),
    pytest.mark.skipif(not all(map(shutil.which, ["clang", "ld.lld", "llvm-objdump"])),
                       reason="it needs clang, lld and llvm-objdump, which come with a Swift toolchain"),
]


def search(folder, cpu, functions):
    lines = []
    for name, steps in functions.items():
        lines += [f".type {name}, @function", f"{name}:", ".cfi_startproc", *map(INSTRUCTIONS[cpu].get, steps), ".cfi_endproc"]
    library = folder / "library.so"
    subprocess.run(["clang", f"--target={cpu}-linux-gnu", "-fuse-ld=lld", "-shared", "-nostdlib", "-o", library, "-x", "assembler", "-"],
                   input="\n".join(lines) + "\n", text=True, check=True)
    return subprocess.run(["python3", SEARCH, library], capture_output=True, text=True, check=False)


def test_harmless_functions_pass(tmp_path, cpu):
    done = search(tmp_path, cpu, HARMLESS)
    assert (done.returncode, done.stderr) == (0, "")


def test_only_the_broken_function_is_named(tmp_path, cpu):
    done = search(tmp_path, cpu, {**HARMLESS, "broken_one": ["write", "jump"], "last": ["return"]})
    *found, advice = done.stderr.splitlines()
    assert done.returncode == 1 and "Rewrite each" in advice
    assert [line.split()[-1] for line in found] == ["<broken_one>:"]
