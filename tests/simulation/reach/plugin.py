"""The pytest plugin behind `tools/sim reach`: it adds the handlers that tests enter to a record, and reports on it."""

from pathlib import Path

from tests.simulation.reach.handlers import entered_in, node_handlers, record_to, report


def pytest_addoption(parser):
    parser.addoption("--reached", type=Path, metavar="FILE", help="add the entered exception handlers to this record")


def pytest_configure(config):
    record_to(config.option.reached)


def pytest_terminal_summary(terminalreporter, config):
    terminalreporter.write_line(report(node_handlers(), entered_in(config.option.reached)))
