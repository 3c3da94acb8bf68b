"""Random items with awkward names, and paths and conditions that fit them. `dice` is a seeded `Random`."""

from trizone.dynamo.expressions import tree
from trizone.dynamo.expressions.operands import value_at

NAMES = ["a", "ab", "M", "S", "größe", "名", "\uffff", "😀", 'q"', "b\\", "\n", "\0", "\x7f", '"a":{"N":"1"}', "é" * 40]


def random_value(dice, depth=0):
    kind = dice.random() if depth < 3 else 1
    if kind < 0.3:
        return {"M": random_members(dice, depth + 1)}
    if kind < 0.45:
        return {"L": [random_value(dice, depth + 1) for _ in range(dice.randrange(3))]}
    texts = [{"S": dice.choice(NAMES) * dice.choice([0, 1, 90])}, {"SS": sorted(dice.sample(NAMES, 2))}]
    return dice.choice([*texts, {"N": "1"}, {"N": "-2.5"}, {"B": "AA=="}, {"BOOL": False}, {"NULL": True}])


def random_members(dice, depth=0):
    return {name: random_value(dice, depth) for name in dice.sample(NAMES, dice.randrange(4 if depth else 12))}


def random_path(dice, item, name=None):
    """Most paths lead to a value of the item."""
    steps = [name or dice.choice(NAMES)]
    while dice.random() < 0.7 and (value := value_at(item, steps)) and (inner := value.get("M") or value.get("L")):
        steps.append(dice.choice(list(inner)) if "M" in value else dice.randrange(len(inner)))
    return tree.Path((*steps, dice.choice([0, "a"])) if dice.random() < 0.1 else tuple(steps))


def random_condition(dice, item, values):
    if dice.random() < 0.3:
        left, right = (random_condition(dice, item, values) for _ in range(2))
        return dice.choice([tree.And(left, right), tree.Or(left, right), tree.Not(left)])
    path, value = random_path(dice, item), tree.Value(len(values))
    values.append((dice.random() < 0.7 and value_at(item, path.steps)) or random_value(dice))
    comparisons = [tree.Compare(operator, path, value) for operator in ("=", "=", "<>", "<=")]
    others = [tree.Compare("=", tree.Size(path), value), tree.Compare("=", path, random_path(dice, item))]
    others += [tree.Between(path, value, value), tree.BeginsWith(path, value)]
    return dice.choice([*comparisons, *others, tree.AttributeNotExists(path), tree.Contains(path, value)])
