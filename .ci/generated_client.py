"""Calls every operation with the client that .ci/generated-client has generated. The arguments are a URL and a token."""

import hashlib
import importlib
import io
import json
import sys
from pathlib import Path
from typing import Any

# The package exists only while the check runs.
generated, models, types = (importlib.import_module(f"generated{part}") for part in ["", ".models", ".types"])
client = generated.AuthenticatedClient(base_url=sys.argv[1], token=sys.argv[2], raise_on_unexpected_status=True)
operations = {path.stem: path.parent.name for path in Path("generated/api").glob("*/[!_]*.py")}
unused = set(operations)

# Inserts "hi" into the text "t".
YJS_UPDATE = b"\x01\x01\x64\x00\x04\x01\x01t\x02hi\x00"


def call(status: int, operation: str, *path: str, by: object = client, **parameters: object) -> Any:
    """Returns the parsed answer, which must have this status."""
    unused.discard(operation)
    module = importlib.import_module(f"generated.api.{operations[operation]}.{operation}")
    response = module.sync_detailed(*path, client=by, **parameters)
    assert response.status_code == status, (operation, response.status_code, response.content)
    return response.parsed


def file(content: bytes) -> object:
    return types.File(payload=io.BytesIO(content))


def documents() -> None:
    name = "notes/a b"
    call(201, "put_document", name, body=models.PutDocumentBody.from_dict({"n": 1, "old": True}))
    call(200, "patch_document", name, body=models.PatchDocumentBody.from_dict({"n": 2, "old": None}))
    steps = [models.JsonPatchItemType0.from_dict({"op": "add", "path": "/tags", "value": ["a"]})]
    token = call(200, "patch_document", name, body=steps).token
    assert json.load(call(200, "get_document", name, covers=token).payload) == {"n": 2, "tags": ["a"]}
    call(201, "put_initial_content", "notes/b", body=models.PutInitialContentBody.from_dict({"n": 1}))

    for status, command in [(200, {"put": [["n", 3]]}), (422, {"add": {"values": ["x"], "type": "Unknown"}})]:
        call(status, "run_command", name, body=models.CommandRequest.from_dict({"id": str(status), "command": command}))
    assert call(200, "list_authors", name).authors[0].subject == "operator"
    assert call(200, "describe_document", name).changed_by == ["operator"]
    assert [doc.name for doc in call(200, "list_documents", prefix="notes/").docs] == [name, "notes/b"]

    assert call(200, "delete_document", name).disks == 1
    assert call(200, "list_changes").changes[-1].change == "deleted"
    for operation in ["get_document", "delete_document"]:
        assert call(410, operation, name).code == "deleted"
        assert call(404, operation, "missing").code == "not_found"
    assert call(200, "reuse_name", name).reused
    call(201, "put_document", name, body=models.PutDocumentBody.from_dict({"n": 1}))


def prefixes() -> None:
    name, body = "readings/1", models.PutDocumentBody.from_dict({"n": 1})
    call(201, "put_document", name, body=body)
    assert call(200, "delete_prefix", prefix="readings/").documents == 1
    call(410, "put_document", name, body=body)
    assert call(200, "reuse_prefix", prefix="readings/").reused
    call(201, "put_document", name, body=body)


def native_forms_and_versions() -> None:
    name = "yjs/page"
    call(201, "update_document", name, body=file(YJS_UPDATE))
    assert call(200, "get_document", name, format_=models.GetDocumentFormat.NATIVE).payload.read() == YJS_UPDATE
    version = call(201, "create_version", name, body=models.CreateVersionBody(name="Draft")).id
    assert call(200, "list_versions", name).versions[0].id == version
    assert json.load(call(200, "get_version", name, id=version).payload) == {"t": "hi"}
    assert call(200, "get_version", name, id=version, format_=models.GetVersionFormat.NATIVE).payload.read() == YJS_UPDATE
    call(200, "update_document", name, body=file(b"\x00\x01\x64\x01\x00\x01"))  # deletes the "h"
    assert call(200, "compare_versions", name, from_=version)[0].value == "i"
    assert call(200, "restore_version", name, id=version).undo
    call(204, "delete_version", name, id=version)


def rooms() -> None:
    name = "yjs/page"
    call(204, "send_message", name, body=models.SendMessageBody(payload="published", subject="ada"))
    assert "event: end" in call(200, "listen_to_room", name, wait=0)
    assert "event: end" in call(200, "listen_to_rooms", wait=0)
    assert call(200, "get_presence", name).connections == []


def attachments() -> None:
    name, first, second = "notes/b", b"\xff\x00first", b"second"
    added = call(200, "add_attachment", name, body=file(first)).hash_
    call(200, "put_attachment", hashlib.sha256(second).hexdigest(), name, body=file(second))
    assert len(call(200, "list_attachments", name).attachments) == 2
    assert call(200, "get_attachment", added, name).payload.read() == first
    assert call(206, "get_attachment", added, name, range_="bytes=0-1").payload.read() == first[:2]
    call(200, "delete_attachment", added, name)


def leases() -> None:
    fence = call(200, "acquire_lease", "jobs/mail", holder="ada").fence
    assert call(409, "acquire_lease", "jobs/mail", holder="bob").code
    assert call(200, "get_lease", "jobs/mail").holder == "ada"
    call(200, "renew_lease", "jobs/mail", fence=fence)
    call(200, "release_lease", "jobs/mail", fence=fence)


def administration() -> None:
    for operation in ["check_liveness", "check_readiness", "get_metrics", "get_status", "list_clients", "get_network"]:
        assert call(200, operation)
    for operation in ["get_cluster", "get_open_api", "get_backup", "compact_store", "reload_configuration", "list_peers"]:
        assert call(200, operation)
    itself = sys.argv[1].replace("http", "ws")
    call(201, "add_peer", body=models.AddPeerBody(url=itself))
    call(200, "remove_peer", url_query=itself)
    ticket = call(201, "create_ticket", body=models.NewTicket(write=["notes/*"])).ticket
    call(400, "join_device", body=models.Joining(ticket=ticket))  # its own ticket
    [open_ticket] = call(200, "list_tickets").tickets
    call(200, "cancel_ticket", id=open_ticket.id)
    assert call(200, "list_tickets").tickets == []
    assert call(200, "list_devices").devices == []
    assert call(200, "compare_devices").problems == []
    call(404, "share_with_device", device="laptop", body=models.SharingChange(read=["notes/*"]))
    call(404, "unpair_device", device="laptop")
    call(200, "revoke", body=models.RevocationTarget(user="eve"))
    assert call(200, "list_revocations").revocations[0].user == "eve"
    call(200, "recheck_access", body=models.RecheckAccessBody(user="eve", document="a"))
    call(200, "undo_revocation", body=models.RevocationTarget(user="eve"))

    anonymous = generated.Client(base_url=sys.argv[1])
    assert call(401, "get_document", "notes/b", by=anonymous).code == "unauthorized"
    assert call(401, "get_status", by=anonymous).code == "unauthorized"


documents()
prefixes()
native_forms_and_versions()
rooms()
attachments()
leases()
administration()
assert not unused, f"these operations were not called: {sorted(unused)}"
print(f"all {len(operations)} operations work")
