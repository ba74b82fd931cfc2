"""What the programs are built from and linked against."""

import re
import subprocess

import pytest

from support.clients import kazoo
from support.control import aviaryctl
from support.server import CHECKOUT, Aviary

DIRECTORY_NOT_USABLE = 73


def output_of(*command):
    result = subprocess.run(list(map(str, command)), capture_output=True, text=True, timeout=120)
    assert result.returncode == 0, result.stdout + result.stderr
    return result.stdout


def test_the_programs_print_the_release():
    release = re.search(r'version = "(.+)"', (CHECKOUT / "Sources/Core/CoreTypes/Release.swift").read_text())[1]
    assert output_of(Aviary.find(), "--version").startswith(f"aviaryd {release},")
    assert aviaryctl("--version") == f"aviaryctl {release}\n"


@pytest.mark.parametrize("program, has_engine", [("aviaryd", True), ("client-check", False)])
def test_only_the_engine_needs_lmdb_and_lz4(program, has_engine):
    """client-check depends on AviaryClient alone."""
    path = Aviary.find().with_name(program)
    libraries = output_of("objdump", "--private-headers", path)
    assert ("liblmdb" in libraries, "liblz4" in libraries) == (has_engine, has_engine)
    assert (b"ReplicaEngine" in path.read_bytes()) == has_engine


def test_an_unsupported_lmdb_is_refused_and_not_called_corruption(server, tmp_path, monkeypatch):
    with kazoo(server.start()) as client:
        client.create("/kept", b"value")
    assert server.stop() == 0
    source, library = tmp_path / "version.c", tmp_path / "version.so"
    source.write_text('char *mdb_version(int *a, int *b, int *c) { *a = 2; *b = 0; *c = 1; return ""; }')
    output_of("gcc", "-shared", "-fPIC", "-o", library, source)
    before = (server.data / "store/znodes/manifest").read_bytes()
    with monkeypatch.context() as patch:
        patch.setenv("LD_PRELOAD", str(library))
        for said in (
            server.refuse(status=DIRECTORY_NOT_USABLE),
            aviaryctl("verify", server.data, status=DIRECTORY_NOT_USABLE),
            aviaryctl("repair", "--lossy", server.data, status=DIRECTORY_NOT_USABLE),
        ):
            assert "LMDB 2.0.1 is not supported" in said and "install LMDB 0.9 or 1.0" in said
    assert (server.data / "store/znodes/manifest").read_bytes() == before
    with kazoo(server.start()) as client:
        assert client.get("/kept")[0] == b"value"


@pytest.mark.parametrize("has_instructions", [True, False])
def test_crc_on_arm64_is_selected_at_run_time(tmp_path, has_instructions):
    """Built for plain ARMv8.0, which lacks the CRC instructions, and run under QEMU."""
    target, program, trace = CHECKOUT / "Sources/Core/CIntrinsics", tmp_path / "crc", tmp_path / "trace"
    output_of(
        *("clang", "--target=aarch64-linux-gnu", "-march=armv8-a", "-O2", "-Werror", "-static", "-fuse-ld=lld"),
        *([] if has_instructions else ["-DHIDE_CRC", "-Wl,--wrap=getauxval"]),
        *("-I", target / "include", target / "Checksums.c", CHECKOUT / "Tests/ConformanceTests/clients/crc.c"),
        *("-o", program),
    )
    assert output_of("qemu-aarch64", "-d", "in_asm", "-D", trace, program) == "e3069283\n"
    assert ("IN: crc32c_instruction" in trace.read_text()) == has_instructions
