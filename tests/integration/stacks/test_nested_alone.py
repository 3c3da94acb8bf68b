"""A nested template that is also deployed by itself."""

import pytest

from tests.integration.stacks.driver import ITEM, StackDriver
from tests.support.samples.stacks import STREAM, mapping, nested, table, template, write

pytestmark = pytest.mark.extended


def test_a_child_deploys_only_once_its_parent_leaves_it_out(cluster, stack, tmp_path):
    parent = StackDriver(cluster)
    resources = {"Orders": table(TableName=stack.name, **STREAM), "Audit": mapping()}
    write(tmp_path, {"template.json": template(Db=nested("child.json")), "child.json": template(**resources)})
    cluster.deploy(tmp_path, parent.name)
    stack.dynamodb.put_item(TableName=stack.name, Item=ITEM)
    with pytest.raises(ValueError, match=f"is DbOrders of the stack {parent.name}. .* empty parameter"):
        cluster.deploy(tmp_path / "child.json", stack.name)
    assert (stack.deploy(**resources), stack.delete()) == ("ROLLBACK_COMPLETE", "DELETE_COMPLETE")
    assert (cluster.deploy(tmp_path, parent.name).changed, stack.items(stack.name)) == (False, [ITEM])
    cluster.deploy(tmp_path, parent.name, delete_items=True, parameters={"Db": ""})
    assert cluster.deploy(tmp_path / "child.json", stack.name).tables == {"Orders": stack.name}
