"""How pytest runs the end-to-end tests: which functions are tests, the cluster that each gets, and what a failure leaves."""

import inspect
import os
import signal
import time

import _search_path  # noqa: F401
import emulated_site
import fixture
import pytest
import shares
import suite

LISTS = {"core": suite.CORE, "others": suite.OTHERS, "real-kernel": suite.REAL_KERNEL,
         "machine-pair": suite.MACHINE_PAIR}
TESTS = [test for tests in LISTS.values() for test in tests]
#: For the set-up and for the test, unless it has a mark `timeout` of its own.
TIME_LIMIT = 20 * 60


def pytest_addoption(parser):
    group = parser.getgroup("poise")
    group.addoption("--only", action="append", default=[], metavar="NAME", help="run the test with exactly this name")
    for option, tests in LISTS.items():
        group.addoption(f"--{option}", action="store_true", help=f"run these {len(tests)} tests of suite.py")
    group.addoption("--share", metavar="N", help="run this share of the other tests; with `next`, the one whose turn it is")
    group.addoption("--begin-until", type=int, metavar="TIME", help="begin no test of the share after this Unix time")
    group.addoption("--results", metavar="FILE", help="add each result to this file, and leave out what has passed there")


def pytest_configure(config):
    # Like Ctrl-C, because the devices would outlive this process.
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.default_int_handler)


def pytest_ignore_collect(collection_path):
    """Some files here are programs, which run when they are imported."""
    return collection_path.stem not in {test.__module__ for test in TESTS} or None


class ListedTests(pytest.Module):
    def collect(self):
        # This finds the fixtures of the file.
        super().collect()
        for test in TESTS:
            if test.__module__ == self.path.stem:
                # A decorator's function may have other arguments than the one that it wraps.
                test.__signature__ = inspect.signature(test, follow_wrapped=False)
                item = pytest.Function.from_parent(self, name=test.__name__, callobj=test)
                if not item.get_closest_marker("timeout"):
                    item.add_marker(pytest.mark.timeout(TIME_LIMIT))
                yield item


def pytest_pycollect_makemodule(module_path, parent):
    return ListedTests.from_parent(parent, path=module_path)


def chosen_tests(config):
    """In the order in which they run."""
    names = {test.__name__: test for test in TESTS}
    if unknown := [name for name in config.getoption("only") if name not in names]:
        raise pytest.UsageError(f"no test is called {' or '.join(unknown)}; there are: {', '.join(sorted(names))}")
    chosen = [names[name] for name in config.getoption("only")]
    chosen += [test for option, tests in LISTS.items() if config.getoption(f"--{option}") for test in tests]
    if config.getoption("share"):
        chosen += shares.share(suite.OTHERS, share_number(config))
    passed = shares.passed_in(config.getoption("results")) if config.getoption("results") else set()
    return [test for test in dict.fromkeys(chosen or TESTS) if test.__name__ not in passed]


def share_number(config):
    try:
        return shares.number(config.getoption("share"), len(suite.OTHERS))
    except ValueError as error:
        raise pytest.UsageError(str(error)) from None


def pytest_collection_modifyitems(config, items):
    wanted = chosen_tests(config)
    config.left_out = [test for test in wanted if test in suite.LEFT_OUT]
    chosen = [test for test in wanted if test not in suite.LEFT_OUT]
    config.hook.pytest_deselected(items=[item for item in items if item.function not in chosen])
    items[:] = sorted((item for item in items if item.function in chosen), key=lambda item: chosen.index(item.function))


def pytest_runtest_setup(item):
    latest = item.config.getoption("begin_until")
    # A long test must end no later than a usual one that begins at the last moment.
    longer_by = item.get_closest_marker("timeout").args[0] - TIME_LIMIT
    if latest and time.time() + longer_by > latest and item.function not in suite.CORE:
        pytest.skip(f"{item.name} was not begun, because the time for the share is over")


@pytest.fixture(autouse=True)
def own_lab(request):
    """Removes the test's devices afterwards, unless a fixture with a wider scope has them."""
    yield
    if "POISE_KEEP" not in os.environ and request.function not in suite.REAL_KERNEL + suite.MACHINE_PAIR:
        fixture.stop()


@pytest.fixture
def site(request):
    """The usual cluster, with the differences that `fixture.cluster` has given the test."""
    started = fixture.start(**getattr(request.function, "differences", {}))
    return fixture.without_standbys(started) if request.node.get_closest_marker("without_standbys") else started


@pytest.fixture(name="_")
def no_cluster():
    """For a test that starts with empty devices, or needs none."""


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item, call):
    report = (yield).get_result()
    item.seconds = getattr(item, "seconds", 0) + call.duration
    if report.failed and call.when != "teardown":
        report.sections.append(("Logs of the devices", emulated_site.save_logs_of_lab()))
        # At once, because a long run may never reach its summary.
        item.config.get_terminal_writer().write(f"\n{report.longreprtext}\n{report.sections[-1][1]}\n")
    is_decided = report.failed or (call.when == "call" and report.passed)
    if is_decided and item.config.getoption("results"):
        result = shares.Result(item.name, report.outcome, shares.current_commit(), str(round(item.seconds)))
        shares.record(item.config.getoption("results"), result)


def pytest_terminal_summary(terminalreporter, config):
    for test in getattr(config, "left_out", ()):
        terminalreporter.write_line(f"– {test.__name__} is left out: {suite.LEFT_OUT[test]}")
    if config.getoption("share"):
        number = share_number(config)
        terminalreporter.write_line(f"This was share {number} of {shares.count(len(suite.OTHERS))}. "
                                    f"To repeat it: Tests/EndToEnd/run.py --share {number}")
    if "POISE_COUNTS" in os.environ:
        outcomes = [["passed"], ["failed", "error"], ["skipped"]]
        counts = [sum(len(terminalreporter.stats.get(name, [])) for name in names) for names in outcomes]
        with open(os.environ["POISE_COUNTS"], "w") as file:
            print(*counts, file=file)
