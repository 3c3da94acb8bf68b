"""Creates, updates and deletes users for the command line."""

from __future__ import annotations

import logging
from collections.abc import Callable

from trizone.autoadmin.adoption import Adoption
from trizone.autoadmin.catalog.changes import Catalog, CatalogChange
from trizone.autoadmin.catalog.user_changes import with_user, without_user
from trizone.autoadmin.consensus.member import LeadershipLost, NotLeader
from trizone.autoadmin.executor import Control
from trizone.cluster.catalog.convert import user_to_wire
from trizone.cluster.wire import admin_pb2
from trizone.dynamo.access.user import decode_user
from trizone.dynamo.errors import ApiError, internal

_log = logging.getLogger(__name__)


class Users:
    """The two calls. Each answers with the user's record, or with the type and text of an error."""

    def __init__(self, control: Control, adoption: Adoption, cluster_id: str) -> None:
        self._control = control
        self._adoption = adoption
        self._cluster_id = cluster_id

    async def put(self, message: bytes) -> bytes:
        """Admin/PutUser."""
        request = admin_pb2.UserRequest.FromString(message)
        return await self._answer(
            request, lambda catalog: with_user(catalog, decode_user(request.definition), request.user_version)
        )

    async def delete(self, message: bytes) -> bytes:
        """Admin/DeleteUser."""
        request = admin_pb2.UserRequest.FromString(message)
        return await self._answer(request, lambda catalog: without_user(catalog, request.name))

    async def _answer(self, request: admin_pb2.UserRequest, make: Callable[[Catalog], CatalogChange]) -> bytes:
        try:
            self._check(request)
            topology = await self._control.grow(make)
        except (NotLeader, LeadershipLost):
            raise
        except ApiError as error:
            return _refusal(error)
        except Exception:  # such as a full disk: fail the call and log the cause
            _log.exception("the catalog could not be changed for user %s", request.name)
            return _refusal(internal())
        found = [record for record in topology.users.values() if record.user.name == request.name]
        _log.info("user %s is %s", request.name, "changed" if found else "deleted")
        if not found:
            return admin_pb2.UserReply().SerializeToString()
        return admin_pb2.UserReply(user=user_to_wire(found[0].user, found[0].version)).SerializeToString()

    def _check(self, request: admin_pb2.UserRequest) -> None:
        if request.cluster_id != self._cluster_id:
            raise internal(f"This auto-admin is of cluster {self._cluster_id}, not of {request.cluster_id}.")
        self._adoption.check()


def _refusal(error: ApiError) -> bytes:
    return admin_pb2.UserReply(error_type=error.type, error_message=error.message).SerializeToString()
