"""Parsing: scalars, short tags, encodings, lines and limits."""

import pytest

from trizone.formats.templates.document import parse
from trizone.formats.templates.errors import TemplateError


@pytest.mark.parametrize(
    ("written", "value"),
    [
        ("2010-09-09", "2010-09-09"),
        ("012345670123", "012345670123"),
        ("1.10", "1.10"),
        ("12:30", "12:30"),
        ("70.5", 70.5),
        ("-1", -1),
        ("'5'", "5"),
        ("!!str 5", "5"),
        ("N", "N"),
        ("yes", True),
        ("Off", False),
        ("~", None),
        ("{on: 1, 2: 3}", {"on": 1, "2": 3}),
        ("!GetAtt A.Arn", {"Fn::GetAtt": "A.Arn"}),
        ("!Not [!Condition B, !Ref C]", {"Fn::Not": [{"Condition": "B"}, {"Ref": "C"}]}),
        ("[&x {p: 1, q: 2}, {q: 3, <<: *x}]", [{"p": 1, "q": 2}, {"p": 1, "q": 3}]),
    ],
)
def test_yaml_values(written, value):
    assert parse(f"a: {written}").data == {"a": value}


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
@pytest.mark.parametrize("text", ["a:\n  - 1\n  - b: é\n", '{"a":\n\t[1,\n\t{"b": "é"}]}'])
def test_windows_files_give_the_same_values_and_lines(text, encoding):
    document = parse(text.replace("\n", "\r\n").encode(encoding), "t")
    assert document.data == {"a": [1, {"b": "é"}]}
    assert document.place(("a", 1, "b", "absent")) == ("t", 3)


@pytest.mark.parametrize(
    ("content", "line"),
    [("a:\n  b: 会員\n".encode("shift_jis"), 2), ("a: Größe\r\n\r\n".encode() + b"# a \x96 b\r\n", 3)],
    ids=["Shift-JIS", "one byte of Windows-1252"],
)
def test_another_encoding_is_refused_with_its_line(content, line):
    with pytest.raises(TemplateError, match=rf"^t:{line}: The line is not UTF-8; save the file as UTF-8\.$"):
        parse(content, "t")


@pytest.mark.parametrize("text", ["a: 1\na: 2", '{"a": 1,\n"a": 2}'])
def test_the_last_of_two_equal_keys_counts_with_a_warning(text):
    document = parse(text, "t")
    assert document.data == {"a": 2}
    assert document.warnings == ("t:2: a: The key is also on line 1; the last one counts.",)


DOUBLING = "a0: &a0 [x]\n" + "".join(f"a{n + 1}: &a{n + 1} [*a{n}, *a{n}]\n" for n in range(40))
REFUSED = {
    "larger than": "a: " + "x" * 2**20,
    "nest": "a: " + "[" * 100_000,
    "levels deep": '{"a":' + "[" * 100_000,
    "expands to more than": DOUBLING,
    "4,194,304 characters": "a: " + "{? " * 50 + "b" + " : 1}" * 50,
    "aliases": "a: &a 1\nb: [" + "*a," * 3000 + "]",
    "no complete anchor": "a: &a [*a]",
    "line 2: A second YAML": "a: 1\n--- {}",
    "line 2: .* not tabs": "a:\n\tb: 1",
    "line 2: This is not valid JSON": '{"a": 1\n"b": 2}',
    "no comma at the end": '{"a": 1,}',
    "JSON has no comments": '{"a": 1 // one\n}',
    "no-break": "a:\xa0b\nc: d",
    "not allowed": "a: \x01",
    "surrogate": '{"a": "\\ud800"}',
    "merge key": "<<: 1",
}


@pytest.mark.parametrize("reason", REFUSED)
def test_refusals(reason):
    with pytest.raises(TemplateError, match=reason):
        parse(REFUSED[reason])


@pytest.mark.parametrize(
    "text",
    [
        "T: {DeletionPolicy: Retain, DeletionPolicy: Delete}",
        "T: {ResourcePolicy: {PolicyDocument: {Statement: [{Effect: Deny}], Statement: [{Effect: Allow}]}}}",
        "T: {Properties: {DeletionProtectionEnabled: true}, Properties: {}}",
    ],
)
def test_a_repeated_key_in_a_file_never_drops_a_safeguard(text):
    with pytest.raises(TemplateError, match="whose safeguard would be lost"):
        parse(text, "t.yaml")
    assert "the last one counts" in parse(text).warnings[0]
