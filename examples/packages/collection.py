#!/usr/bin/env python3
"""Rewrites the archive of `ansible-galaxy collection build`, which has the time and the directory order of its build.

    SOURCE_DATE_EPOCH=SECONDS collection.py ARCHIVE RESULT
"""

import gzip
import hashlib
import io
import json
import os
import sys
import tarfile


def rewrite(source: str, result: str, time: int) -> None:
    with tarfile.open(source) as archive:
        members = archive.getmembers()
        contents = {one.name: file.read() for one in members if (file := archive.extractfile(one))}
    listing, manifest = json.loads(contents["FILES.json"]), json.loads(contents["MANIFEST.json"])
    listing["files"].sort(key=lambda entry: entry["name"])
    contents["FILES.json"] = json.dumps(listing, indent=1).encode()
    manifest["file_manifest_file"]["chksum_sha256"] = hashlib.sha256(contents["FILES.json"]).hexdigest()
    contents["MANIFEST.json"] = json.dumps(manifest, indent=1).encode()
    with (open(result, "wb") as output, gzip.GzipFile("", "wb", fileobj=output, mtime=0) as packed,
          tarfile.open(fileobj=packed, mode="w") as archive):
        for member in sorted(members, key=lambda one: one.name):
            content = contents.get(member.name, b"")
            member.mtime, member.size, member.pax_headers = time, len(content), {}
            archive.addfile(member, io.BytesIO(content))


if len(sys.argv) == 3 and "SOURCE_DATE_EPOCH" in os.environ:
    rewrite(sys.argv[1], sys.argv[2], int(os.environ["SOURCE_DATE_EPOCH"]))
else:
    sys.exit(__doc__)
