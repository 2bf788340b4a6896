"""Installs packages of conda-forge on a machine without micromamba: `conda_create.py FOLDER PACKAGE...`."""

import asyncio
import sys

import rattler


async def create(folder: str, packages: list[str]) -> None:
    records = await rattler.solve(["conda-forge"], packages, virtual_packages=rattler.VirtualPackage.detect())
    await rattler.install(records, folder, execute_link_scripts=True, show_progress=False)


asyncio.run(create(sys.argv[1], sys.argv[2:]))
