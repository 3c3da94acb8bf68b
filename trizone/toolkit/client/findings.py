"""Decides what is wrong with a cluster. No I/O.

Each of the `RULES` maps a status to *findings*. `trizone status`, its `--check`, the console, the support bundle and
the drill all show that one list, and judge nothing themselves. A new kind of trouble is a new rule.
"""

import re
import shlex
from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Final, Literal

import msgspec
from msgspec.structs import replace

from trizone.cluster.catalog.splits import INTERNAL_NAME
from trizone.cluster.encryption import key_hiding
from trizone.cluster.replica_problems import ReplicaProblem
from trizone.toolkit.client import partner_status, room_status
from trizone.toolkit.client.clock_status import describe_clocks
from trizone.toolkit.client.fault_status import InjectedFault, fault_of_node
from trizone.toolkit.client.problem_status import NodeProblem
from trizone.toolkit.client.request_status import describe_failing_requests
from trizone.toolkit.client.sickness_status import describe_impairments
from trizone.toolkit.client.status_model import REPLICAS, Status, health_of, notices
from trizone.toolkit.terminal.text import counted

type Severity = Literal["unavailable", "degraded", "warning", "note"]
SEVERITIES: Final[tuple[Severity, ...]] = ("unavailable", "degraded", "warning", "note")
"""The worst comes first. With "unavailable", some reads or writes of items fail. A note leaves a cluster healthy."""
PARTITIONS_NAMED: Final = 5
TABLES_NAMED: Final = 3
ROUTERS: Final = "routers"
ARCHIVE, ENCRYPTION, HOT_PARTITIONS = "archive", "encryption", "hot partitions"
UNENFORCED_POLICIES, AMBIGUOUS_POLICIES = "unenforced policies", "ambiguous policies"
"""The subjects that have a section of their own in `trizone status`."""
SAVED_ITEMS: Final = re.compile(r"\.removed-\d{8}-\d{6}-(overwritten|undecided)$")
"""The end of the names that `replicator/removed_items.py` gives."""

_TABLE_STATES: Final[dict[str, tuple[Severity, str, str]]] = {
    "no majority": ("unavailable", "has", "Bring a zone back."),
    "no leader": ("unavailable", "has", "If that lasts, look for broken links or a shortage of CPU."),
    "degraded": ("degraded", "is", "Look after the nodes that lack its replicas."),
    "rebuilding": ("degraded", "is", "Wait before you stop a node."),
}
"""By a partition's state: the severity, the verb of the text, and the remedy."""


class StatusFinding(msgspec.Struct, frozen=True):
    """One thing that an operator should know. `subject` is a table, a process or a part of the cluster.

    `state` sums it up in a word or two, where there is a more telling one than the severity.
    """

    severity: Severity
    subject: str
    text: str
    remedy: str
    state: str = ""

    @property
    def lines(self) -> tuple[str, ...]:
        """The text, and the remedy unless the text ends with it."""
        return (self.text,) if self.text.endswith(self.remedy) else (self.text, self.remedy)

    @property
    def line(self) -> str:
        """The `lines` as one paragraph."""
        text, *remedy = self.lines
        return f"{text.removesuffix('.')}. {self.remedy}" if remedy else text


def findings_of(status: Status) -> list[StatusFinding]:
    """Return all findings, the most severe first."""
    found = [finding for rule in RULES for finding in rule(status)]
    return sorted(found, key=lambda finding: SEVERITIES.index(finding.severity))


def causes_of(status: Status) -> list[StatusFinding]:
    """Return the findings that keep the cluster from being healthy."""
    return [finding for finding in findings_of(status) if finding.severity != "note"]


def abridged(findings: Sequence[StatusFinding]) -> Iterator[StatusFinding]:
    """Yield the findings for a reader. Beyond the first tables in a state, one finding counts the others."""
    totals, seen = Counter(each.state for each in findings), Counter[str]()
    for each in findings:
        seen[each.state] += 1
        others = totals[each.state] - TABLES_NAMED
        if each.state not in _TABLE_STATES or seen[each.state] <= TABLES_NAMED or others == 1:
            yield each
        elif seen[each.state] == TABLES_NAMED + 1:
            verb = "are" if _TABLE_STATES[each.state][1] == "is" else "have"
            yield replace(each, subject="tables", text=f"{others:,} more tables {verb} {each.state}.")


def of_partner_waits(status: Status) -> Iterator[StatusFinding]:
    """Yield a finding for each node or member of auto-admin for which others wait, because it may alone have writes."""
    for group in partner_status.grouped(status.partner_waits):
        wait = group[0]
        severity: Severity = "unavailable" if wait.partitions and wait.state != "running" else "degraded"
        text, remedy = partner_status.describe_wait(group), partner_status.remedy_for(wait)
        yield StatusFinding(severity, wait.awaited[0], text, remedy)


def of_tables(status: Status) -> Iterator[StatusFinding]:
    """Yield a finding for each state of a table's partitions but "ok"."""
    if not status.has_catalog:
        text = "No storage node has joined, or no process has sent the catalog."
        yield StatusFinding("unavailable", "catalog", text, "Start auto-admin and the storage nodes.")
        return
    partitions = *status.partitions, *status.sealed_partitions
    states = Counter((each.base_table or INTERNAL_NAME, health_of(each, status)) for each in partitions)
    awaited = {table: wait.awaited for wait in _waits_for_absent(status) for table in wait.tables}
    faults = [each for each in status.faults if each.removes_nodes]
    is_injected = faults and all(_faults_of_absent_nodes(status).values())
    for (table, state), count in states.items():
        if state != "ok":
            severity, verb, remedy = _TABLE_STATES[state]
            if is_injected and state != "rebuilding":
                remedy = f"Wait for the end of {' and '.join(f'fault {each.id}' for each in faults)}."
            elif severity == "unavailable" and table in awaited:
                remedy = f"Its replicas wait for {partner_status.listed(awaited[table])}."
            text = f"Table {table} {verb} {state} in {counted(count, 'partition')}."
            yield StatusFinding(severity, table, text, remedy, state)


def of_requests(status: Status) -> Iterator[StatusFinding]:
    """Yield a finding for each table whose requests keep failing, whatever the processes say of themselves."""
    for subject, text, remedy in describe_failing_requests(status.failing_requests):
        yield StatusFinding("degraded", subject, text, remedy, "failing")


def of_nodes(status: Status) -> Iterator[StatusFinding]:
    """Yield a finding for each missing storage node, and one for too few zones."""
    awaited = {name for wait in _waits_for_absent(status) for name in wait.awaited}
    for name, fault in _faults_of_absent_nodes(status).items():
        if fault:
            text = f"Node {name} does not answer, because of fault {fault.id} ({fault.kind}), which {fault.ending}."
            remedy = fault.remedy
        else:
            text = f"Node {name} does not answer, and was not decommissioned."
            alternative = f", or, if its zone has another node, run trizone node decommission {name}"
            remedy = f"Start it again{'' if name in awaited else alternative}."
        yield StatusFinding("degraded", name, text, remedy)
    zones = {each.zone for each in status.processes if each.role == "storagenode"}
    if 0 < len(zones) < REPLICAS:
        text = f"The storage nodes are in only {counted(len(zones), 'zone')}."
        yield StatusFinding("degraded", "zones", text, "Start nodes in three zones.")


def of_other_processes(status: Status) -> Iterator[StatusFinding]:
    """Yield the findings about auto-admin, routers and replicators."""
    if not any(member.role == "leader" for member in status.auto_admins):
        text = "Auto-admin has no leader, so table changes and repairs wait."
        remedy = "Start its members, so that a majority reach each other."
        if wait := next((each for each in _waits_for_absent(status) if each.role == "autoadmin"), None):
            remedy = f"Its members wait for {partner_status.listed(wait.awaited)}."
        yield StatusFinding("degraded", "auto-admin", text, remedy)
    elif not any(each.role == "router" and each.pid for each in status.processes):
        yield StatusFinding("unavailable", ROUTERS, "No router is connected.", "Start one.")
    for member in status.auto_admins:
        if member.role == "unknown":
            yield StatusFinding(
                "degraded", member.name, f"Auto-admin {member.name} does not answer.", "Start it again."
            )
        elif member.role not in ("leader", "follower"):
            text = f"Auto-admin {member.name} is not in sync ({member.role})."
            yield StatusFinding("degraded", member.name, text, "If that lasts, read its log.")
    for each in status.processes:
        if each.role not in ("storagenode", "autoadmin") and not each.pid:
            yield StatusFinding("degraded", each.name, f"The process {each.name} is down.", "Read its log.")


def of_roster(status: Status) -> Iterator[StatusFinding]:
    """Yield a finding for each name of a router or replicator that has stopped without being retired."""
    for each in status.absent_processes:
        name, verb = each.name, "is" if each.count == 1 else "are"
        which = f"The {each.role} {name} is"
        if each.expected > 1:
            which = f"Of the {each.expected} {each.role}s called {name}, {each.count} {verb}"
        remedy = f"Start it again, or, if it is gone for good, run trizone cluster retire {shlex.quote(name)}."
        yield StatusFinding("degraded", name, f"{which} stopped, or cut off from auto-admin.", remedy)


def of_sickness(status: Status) -> Iterator[StatusFinding]:
    """Yield a finding for each impaired, slow or starved node, and each broken link."""
    found = describe_impairments(status.impaired, status.slow_nodes, status.broken_links, status.shortages)
    impaired = {each.node for each in status.impaired} | {each.source for each in status.broken_links}
    for subject, text, remedy in found:
        yield StatusFinding("warning", subject, text, remedy, "impaired" if subject in impaired else "")


def of_room(status: Status) -> Iterator[StatusFinding]:
    """Yield a finding for each table that fills a disk, and each node that is about to lose its room to recover."""
    for table, text, is_refused in room_status.describe_tables(status.crowded_nodes):
        severity: Severity = "degraded" if is_refused else "warning"
        yield StatusFinding(severity, table, text, room_status.TABLE_REMEDY, "refused" if is_refused else "")
    for node, text in room_status.describe_nodes(status.crowded_nodes):
        yield StatusFinding("warning", node, text, room_status.NODE_REMEDY)


def of_replicas(status: Status) -> Iterator[StatusFinding]:
    """Yield a finding for each process that has stopped, and each group of replicas that do not work.

    Replicas that only lack a leader, because their partition waits for a partner, have that wait's finding instead.
    """
    waiting = {partition for wait in _waits_for_absent(status) for partition in wait.partitions}
    for each in status.problems:
        if each.state in (ReplicaProblem.WAITING, ReplicaProblem.LEADERLESS) and waiting.issuperset(each.partitions):
            continue
        yield StatusFinding("warning", each.node, _describe_problem(each), each.remedy)


def of_notices(status: Status) -> Iterator[StatusFinding]:
    """Yield the findings about recoveries, backups, certificates, refusals, settings, links to regions and clocks."""
    for subject, text in notices(status):
        yield _advised(subject, text)
    yield from (_advised("clocks", text) for text in describe_clocks(status.clocks))


def of_hot_partitions(status: Status) -> Iterator[StatusFinding]:
    """Yield a finding for each hot partition that does not split."""
    for each in status.partitions:
        if each.unsplittable:
            text = f"Partition {each.partition} of {each.table} is hot and does not split: {each.unsplittable}."
            yield StatusFinding("warning", HOT_PARTITIONS, text, "trizone table hot NAME shows a table's hottest keys.")


def of_archive(status: Status) -> Iterator[StatusFinding]:
    """Yield the archive's problems. One about a past event is only a note once an operator has acknowledged it."""
    if status.archive is None:
        return
    remedy = "Read auto-admin's log." if status.archive.location else 'To go without backups, set it to "none".'
    for problem in status.archive.problems:
        finding = StatusFinding("warning", ARCHIVE, f"Archive: {problem}", remedy)
        event = next((each for each in status.past_events if each.text == problem), None)
        if event is None:
            yield finding
        elif event.is_acknowledged:
            yield replace(finding, severity="note", remedy="An operator has acknowledged this.")
        else:
            yield replace(finding, remedy=f"If that is expected, run trizone cluster acknowledge {event.kind}.")


def of_keys(status: Status) -> Iterator[StatusFinding]:
    """Yield a finding for each locked table, and one if the key service cannot be used."""
    if (encryption := status.encryption) is None:
        return
    for name, why in encryption.locked.items():
        yield StatusFinding("warning", ENCRYPTION, f"Encryption: {name} is locked: {why}", "Make its key usable again.")
    if encryption.problem:
        yield StatusFinding("warning", ENCRYPTION, f"Encryption: {encryption.problem}", "Check the key service.")


def of_readable_keys(status: Status) -> Iterator[StatusFinding]:
    """Yield a finding for the processes that have a key service, and do not hide the keys of items."""
    if (encryption := status.encryption) is None:
        return
    if names := ", ".join(encryption.exposed):
        if encryption.has_begun:
            text = f"Encryption: the keys of items are readable on the volumes of {names}."
        else:
            text = f"Encryption does not begin, as the keys of items would be readable on the volumes of {names}."
        yield StatusFinding("warning", ENCRYPTION, text, key_hiding.REMEDY)
    if names := ", ".join(encryption.without_folder_key):
        text = f"Encryption: the keys of items are readable until the folders of {names} have their own keys."
        yield StatusFinding("warning", ENCRYPTION, text, "If that lasts, read their logs. With KMS, allow kms:Encrypt.")


def of_policies(status: Status) -> Iterator[StatusFinding]:
    """Yield a finding for each stored policy that may not mean what it says."""
    for text in (*status.unevaluable_denies, *status.unmatched_denies):
        yield StatusFinding("warning", UNENFORCED_POLICIES, text, "Correct the policy.")
    for text in status.ambiguous_policies:
        yield StatusFinding("warning", AMBIGUOUS_POLICIES, text, "Correct the policy.")


def of_choices(status: Status) -> Iterator[StatusFinding]:
    """Yield the notes on what an operator has set up. An upgrade must be able to pass its checks beside them."""
    if status.no_prefetch:
        yield StatusFinding("note", status.no_prefetch.nodes[0], *status.no_prefetch.lines())
    if status.upgrade_held:
        yield StatusFinding("note", "upgrade", "Upgrades are held; see trizone cluster upgrade.", "")


def of_saved_items(status: Status) -> Iterator[StatusFinding]:
    """Yield a note for each table in which a refill has saved items that may still be wanted."""
    for table in status.tables:
        if SAVED_ITEMS.search(table.name):
            text = f"Table {table.name} has items that a refill has removed or overwritten."
            yield StatusFinding("note", "regions", text, "Put back those that you need, and delete it.")


def of_faults(status: Status) -> Iterator[StatusFinding]:
    """Yield a note for each injected fault, unless the finding of a missing node names it."""
    named = set(_faults_of_absent_nodes(status).values())
    for each in status.faults:
        if each not in named:
            yield StatusFinding("note", "faults", f"The injected fault {each.label} {each.ending}.", each.remedy)


RULES: Final = (
    of_partner_waits,
    of_tables,
    of_requests,
    of_nodes,
    of_other_processes,
    of_roster,
    of_sickness,
    of_room,
    of_replicas,
    of_notices,
    of_hot_partitions,
    of_archive,
    of_keys,
    of_readable_keys,
    of_policies,
    of_choices,
    of_saved_items,
    of_faults,
)


def _waits_for_absent(status: Status) -> list[partner_status.PartnerWait]:
    return [each for each in status.partner_waits if each.state != "running"]


def _faults_of_absent_nodes(status: Status) -> dict[str, InjectedFault | None]:
    """Return each missing node's name with the injected fault that keeps it away, or with None."""
    zones = {each.name: each.zone or "" for each in status.processes}
    return {name: fault_of_node(status.faults, name, zones.get(name, "")) for name in status.absent_nodes}


def _advised(subject: str, paragraph: str) -> StatusFinding:
    """Return the warning for a paragraph that ends with its remedy, as other processes send them."""
    _, separator, last_sentence = paragraph.rpartition(". ")
    return StatusFinding("warning", subject, paragraph, last_sentence if separator else "")


def _describe_problem(problem: NodeProblem) -> str:
    ids = ", ".join(map(str, problem.partitions[:PARTITIONS_NAMED]))
    if len(problem.partitions) > PARTITIONS_NAMED:
        ids += ", …"
    where = f" in {counted(len(problem.partitions), 'partition')} ({ids})" if ids else ""
    detail = f": {problem.detail}" if problem.detail else ""
    return f"{problem.node} is {problem.state}{where}{detail}"
