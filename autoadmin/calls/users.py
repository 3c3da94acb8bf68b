"""Creates, updates and deletes users for the command line.

Users, with their access keys and policies, are part of the catalog that auto-admin's leader maintains.
"""

import logging
from collections.abc import Callable

from trizone.autoadmin.adoption import Adoption
from trizone.autoadmin.catalog.changes import Catalog, CatalogChange
from trizone.autoadmin.catalog.user_changes import with_user, without_user
from trizone.autoadmin.executor import Control
from trizone.cluster.catalog.convert import user_to_wire
from trizone.cluster.wire import admin_pb2
from trizone.dynamo.access.user import decode_user
from trizone.dynamo.errors import ApiError

_log = logging.getLogger(__name__)


class Users:
    """The two calls. Each answers with the user's record, or with the type and text of an error."""

    def __init__(self, control: Control, adoption: Adoption) -> None:
        self._control = control
        self._adoption = adoption

    async def put(self, message: bytes) -> bytes:
        """Serve Admin/PutUser: replace a user whose record is still at `user_version`, or create one if that is 0."""
        request = admin_pb2.UserRequest.FromString(message)
        return await self._answer(
            request, lambda catalog: with_user(catalog, decode_user(request.definition), request.user_version)
        )

    async def delete(self, message: bytes) -> bytes:
        """Serve Admin/DeleteUser. After a success, the reply is empty."""
        request = admin_pb2.UserRequest.FromString(message)
        return await self._answer(request, lambda catalog: without_user(catalog, request.name))

    async def _answer(self, request: admin_pb2.UserRequest, make: Callable[[Catalog], CatalogChange]) -> bytes:
        """Commit the change that `make` computes, within the catalog's size limit (`grow`), and encode the reply."""
        failure = f"the catalog could not be changed for user {request.name}"
        try:
            # This refuses callers of another cluster, and all calls while a lost catalog is being recovered.
            with self._adoption.checked_call(request.cluster_id, failure):
                topology = await self._control.grow(make)
        except ApiError as error:
            return admin_pb2.UserReply(error_type=error.type, error_message=error.message).SerializeToString()
        found = [record for record in topology.users.values() if record.user.name == request.name]
        _log.info("user %s is %s", request.name, "changed" if found else "deleted")
        if not found:
            return admin_pb2.UserReply().SerializeToString()
        return admin_pb2.UserReply(user=user_to_wire(found[0].user, found[0].version)).SerializeToString()
